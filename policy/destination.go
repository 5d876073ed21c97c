package policy

// Destination is where a call goes, as screens show it. With the zero value, they show the upstream's name.
type Destination struct {
	// BaseURL has the scheme and the host. Three dots stand for a path, which can hold a key, as that of a webhook does.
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
	base := u.BaseURL.Scheme + "://" + u.BaseURL.Host
	if len(u.BaseURL.Path) > len("/") {
		base += "/..."
	}
	return Destination{BaseURL: base, SetHeaders: u.SetHeaders}
}
