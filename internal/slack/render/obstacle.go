package render

// Obstacle returns why no one can approve the call of v.Ticket, or "". The text completes "it cannot be approved,
// because …". Of the view, it uses only Ticket, Moved and Unconfirmed.
func Obstacle(v View) string { return v.defect(v.reveal(0, exactly)) }
