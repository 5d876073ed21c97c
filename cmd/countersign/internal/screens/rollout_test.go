package screens

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
)

// basePath is the path of each team's base_url. No screen may show it.
const basePath = "/base-of-the-api"

// origin is that of a team's base_url after some moves.
func (o *outside) origin(moves int) string {
	o.sitesMu.Lock()
	defer o.sitesMu.Unlock()
	for len(o.sites) <= moves {
		o.sites = append(o.sites, o.newSite())
	}
	return o.sites[moves]
}

// address returns where the history's call must go. The upstream's ledger confirms it.
func (h *history) address() string {
	return strings.TrimPrefix(h.w.origin(h.site), "http://") + basePath + "/refunds/" + h.name
}

func (h *history) shownAddress() string { return strings.Replace(h.address(), basePath, "/...", 1) }

// submitDuringRollout gives the team's upstream a new address. A second process has it first, and takes the submit.
func (h *history) submitDuringRollout() {
	h.note("rollout")
	w, old := h.w, h.w.origin(h.site)+"/"
	w.rollout.Lock() // after another team's reload, the first process would count as the newer one
	defer w.rollout.Unlock()
	w.move(h.team)
	h.site++
	listener, err := service.Listen(h.t.Context(), "127.0.0.1:0", "")
	require.NoError(h.t, err)
	path := filepath.Join(h.t.TempDir(), "countersign.yaml")
	w.write(h.t, path)
	stop := w.serve(h.t, path, listener, false)
	defer stop()

	h.url = "http://" + listener.Addr().String()
	h.submit()
	_, page := h.openPage(operator)
	screen{h.t, "the new process's console", pageText(page)}.says(h.shownAddress())

	h.url = w.url
	_, page = h.openPage(operator)
	screen{h.t, "the old process's console", pageText(page)}.saysIf(false, old)
	screen{h.t, "the old process's card", h.firstCard(func(string) bool { return true })}.saysIf(false, old)
	status, body := h.request(h.undecided()[0], http.MethodPost, h.ticketPath("decisions"), fields{"verdict": "approve", "digest": h.digest}, nil)
	if !h.unlisted(h.undecided()[0]) { // they have no key
		require.Equal(h.t, http.StatusConflict, status, body)
		assert.Contains(h.t, body, "try again")
	}

	w.write(h.t, w.path)
	w.reload(h.t)
	h.firstCard(func(card string) bool { return strings.Contains(card, h.w.origin(h.site)+"/") })
}

// firstCard waits until the first stage has a card for which ready is true. It returns its text and its buttons' dialogs.
func (h *history) firstCard(ready func(card string) bool) (card string) {
	h.t.Helper()
	h.eventually(func(c *assert.CollectT) {
		messages := h.messagesIn(h.team.channel(0))
		require.NotEmpty(c, messages)
		card = fmt.Sprint(messages[0].Text, messages[0].Buttons)
		assert.True(c, ready(card), card)
	})
	return card
}

// checkAddress checks that a screen has the address that the call was bound to, and not today's.
func (h *history) checkAddress(s screen) {
	s.says(h.shownAddress())
	s.saysIf(false, h.w.origin(h.site+1)+"/")
	s.saysIf(false, basePath)
	s.saysIf(false, secret)
}
