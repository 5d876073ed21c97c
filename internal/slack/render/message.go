package render

import (
	"crypto/sha256"
	"encoding/hex"

	slackgo "github.com/slack-go/slack"
)

// HomeView is a Home tab. The alias lets callers avoid importing slack-go.
type HomeView = slackgo.HomeTabViewRequest

// ModalView is a modal. The alias lets callers avoid importing slack-go.
type ModalView = slackgo.ModalViewRequest

// Message is a Slack message: blocks, and an escaped fallback text for notifications and screen readers.
type Message struct {
	Text   string
	Blocks []slackgo.Block
}

// JSON returns the text and blocks as they are sent to Slack. The encoding is deterministic.
func (m Message) JSON() []byte {
	return encode(struct {
		Text   string          `json:"text"`
		Blocks []slackgo.Block `json:"blocks"`
	}{m.Text, m.Blocks})
}

// Hash is the SHA-256 of [Message.JSON], in hex.
func (m Message) Hash() string { return hashOf(m.JSON()) }

func hashOf(raw []byte) string {
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:])
}
