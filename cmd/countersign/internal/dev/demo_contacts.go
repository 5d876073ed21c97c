package dev

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
)

// demoContact is an object with an ETag, which the demo's preview rule reads.
type demoContact struct {
	version int
	fields  map[string]any
}

func demoContacts() map[string]*demoContact {
	return map[string]*demoContact{"/v1/contacts/7": {version: 1, fields: map[string]any{
		"name": "Example Trading Ltd", "email": "accounts@example.com", "plan": "starter", "seats": 5, "iban": "DE02120300000000202051",
	}}}
}

// serveContact reads or patches a contact, and obeys If-Match.
func (u *demoUpstream) serveContact(w http.ResponseWriter, r *http.Request, body []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.contacts == nil {
		u.contacts = demoContacts()
	}
	c := u.contacts[r.URL.Path]
	if c == nil {
		reply(w, http.StatusNotFound, map[string]any{"error": "there is no such contact"})
		return
	}
	etag := fmt.Sprintf(`"v%d"`, c.version)
	var patch map[string]any
	switch match := r.Header.Get("If-Match"); {
	case match != "" && match != "*" && match != etag:
		reply(w, http.StatusPreconditionFailed, map[string]any{"error": "the contact has changed"})
	case r.Method == http.MethodGet:
		w.Header().Set("ETag", etag)
		reply(w, http.StatusOK, c.fields)
	case r.Method != http.MethodPatch || json.Unmarshal(body, &patch) != nil:
		reply(w, http.StatusBadRequest, map[string]any{"error": "send a GET, or a PATCH with a JSON object"})
	default:
		maps.Copy(c.fields, patch)
		c.version++
		reply(w, http.StatusOK, map[string]any{"updated": len(patch)})
	}
}
