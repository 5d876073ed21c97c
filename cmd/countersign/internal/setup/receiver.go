package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"countersign/cmd/countersign/internal/service"
)

// Receiver is the application that gets callbacks.
type Receiver struct {
	URL, Origin string
	// Verify is the path that gets the challenge. It is "" if the URL has a query: the first submit then names the URL.
	Verify string
	// Loopback and HTTP say which settings of egress the URL needs.
	Loopback, HTTP bool
}

// ParseReceiver reads a callback URL. Without a scheme, it is http on this machine and https elsewhere.
func ParseReceiver(text string) (*Receiver, error) {
	switch text = strings.TrimSpace(text); {
	case strings.Contains(text, "://"):
	case isLoopback("http://" + text):
		text = "http://" + text
	default:
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Port() == "0" || u.User != nil || strings.Contains(text, "#") || (u.Scheme != "https" && u.Scheme != "http") {
		return nil, errors.New("write the receiver (--callback) as a URL without a password, a fragment or port 0, such as http://127.0.0.1:9000/hook")
	}
	r := &Receiver{URL: u.String(), Origin: u.Scheme + "://" + u.Host, Loopback: isLoopback(u.String()), HTTP: u.Scheme == "http"}
	if u.RawQuery == "" {
		r.Verify = cmp.Or(u.EscapedPath(), "/")
	}
	return r, nil
}

// isLoopback also accepts a name such as app.localhost, as egress does.
func isLoopback(address string) bool {
	u, err := url.Parse(strings.ToLower(address))
	return err == nil && (service.IsLoopbackURL(u.String()) || strings.HasSuffix(u.Hostname(), ".localhost"))
}

// YAML returns the entry for a caller's callbacks.origins.
func (r *Receiver) YAML() string {
	entry := fmt.Sprintf("{origin: %q, verification: required", r.Origin)
	if r.Verify != "" {
		entry += fmt.Sprintf(", verify: %q", r.Verify)
	}
	return entry + "}"
}

// chooseReceiver asks last, and accepts the end of the input: scripts that pipe in the other answers keep working.
func (in *installation) chooseReceiver(ctx context.Context) error {
	check := func() (err error) {
		if in.Receiver = nil; in.Callback == "" {
			return nil
		}
		if in.Receiver, err = ParseReceiver(in.Callback); err != nil {
			return err
		}
		return in.checkSettings()
	}
	err := in.questions.ask(ctx, "URL at which that program receives callbacks (empty for none)", &in.Callback, check)
	if errors.Is(err, errInputEnded) {
		in.printf("\n")
		return check() // of the flag's value
	}
	return err
}

// checkReceiver checks --callback before any question is asked.
func (in *installation) checkReceiver(context.Context) (err error) {
	if in.Callback == "" {
		return nil
	}
	draft := installation{Options: Options{Listen: "127.0.0.1:8080", DataDir: "data"}}
	if draft.Receiver, err = ParseReceiver(in.Callback); err != nil {
		return err
	}
	if draft.API, err = parseUpstream("api=https://api.example.com", ""); err != nil {
		return err
	}
	if err := draft.checkSettings(); err != nil {
		return fmt.Errorf("--callback: %w. For such a receiver, leave the flag out, and edit %s afterwards", err, ConfigFile)
	}
	return nil
}

// printReceiverSteps prints the way to the first callback.
func (in *installation) printReceiverSteps() {
	flag := ""
	if in.Receiver.Verify == "" {
		in.printf("\nA URL with a query cannot be the default callback, so each submit must name it.\n")
		flag = " --callback '" + strings.ReplaceAll(in.Receiver.URL, "'", "%27") + "'"
	}
	in.printf(`
Your receiver verifies callbacks with the secret in %s. Start it, such as with:

  CALLBACK_SECRET=$(cat %[1]s) ./your-receiver

Once the service runs, make a call that needs approval. Replace PATH with a path of the API:

  countersign submit %s POST /PATH%s

`, callbackSecretFile, in.API.Name, flag)
}

// NewCallbackSecret generates a secret in the format of Standard Webhooks.
func NewCallbackSecret() string {
	key := make([]byte, 32)
	rand.Read(key)
	return "whsec_" + base64.StdEncoding.EncodeToString(key)
}
