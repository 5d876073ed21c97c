package policy

// Destination is where a call goes, as screens show it. With the zero value, they show the upstream's name.
type Destination struct {
	// BaseURL has no query.
	BaseURL    string
	SetHeaders map[string]string
	// Unconfirmed means that the ticket is open, and is bound to another configuration of its upstream than this process
	// has. The other fields are then empty, and the call cannot be approved here.
	Unconfirmed bool
}

// Destination returns where the upstream's calls go.
func (u Upstream) Destination() Destination {
	if u.BaseURL == nil {
		return Destination{}
	}
	base := *u.BaseURL
	base.RawQuery = "" // that of an MCP server can hold a key
	return Destination{BaseURL: base.String(), SetHeaders: u.SetHeaders}
}
