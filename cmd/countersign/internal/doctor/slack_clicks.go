package doctor

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"countersign/api/slack"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/slackapp"
	"countersign/internal/egress"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/policy"
)

func (d *doctor) socketMode() bool { return d.config.Slack.Mode == "socket" }

// checkClicks checks what it can of the way by which Slack's requests arrive.
func (d *doctor) checkClicks(ctx context.Context) {
	s := d.config.Slack
	if token := s.BotToken.Reveal(); !strings.HasPrefix(token, "xoxb-") && !strings.HasPrefix(token, "xoxe.") {
		d.warn("slack.bot_token does not look like a bot token (xoxb-…)", "use the Bot User OAuth Token")
	}
	if d.socketMode() {
		if err := CheckAppToken(ctx, s, s.AppToken.Reveal()); err != nil {
			d.fail("no click can arrive: "+err.Error(), appTokenAdvice(err))
		} else {
			d.ok("Socket Mode: Slack accepts the app-level token")
		}
		return
	}
	switch n := len(s.SigningSecrets); {
	case n == 0:
		d.fail("there are no signing secrets", "every request from Slack will be refused; set slack.signing_secrets")
		return
	case n > 1:
		d.ok(fmt.Sprintf("HTTP, with %d signing secrets; remove the older one when the rotation is over", n))
	default:
		d.ok("HTTP, with one signing secret")
	}
	if d.opts.NotStarted {
		d.warn("the request URL was not checked", "start the service, then run countersign doctor. "+slackapp.VerifyURL)
	} else if err := d.callRequestURL(ctx); err != nil {
		d.fail("the request URL fails from this machine: "+err.Error(), d.requestURLAdvice()+". If only Slack can reach it, "+runSlackCheck)
	} else {
		d.ok("the request URL responds to a request that doctor has signed")
	}
}

func appTokenAdvice(err error) string {
	if errors.Is(err, webapi.ErrSocketOff) {
		return "the service then connects by itself"
	}
	if errorCode(err) != "" { // CheckAppToken rewords a refusal
		return slackOutage
	}
	return "correct slack.app_token, and restart the service"
}

// appOfToken finds the app's ID in an app-level token.
var appOfToken = regexp.MustCompile(`^xapp-\d+-(A[A-Z0-9]+)-`)

// CheckAppToken returns why an app-level token cannot receive the requests of the app that s describes.
func CheckAppToken(ctx context.Context, s policy.Slack, token string) error {
	const where = "Generate one with the scope connections:write under Basic Information, App-Level Tokens"
	if !strings.HasPrefix(token, "xapp-") {
		return errors.New("the app-level token does not begin with xapp-. " + where)
	}
	if m := appOfToken.FindStringSubmatch(token); m != nil && m[1] != s.AppID {
		return fmt.Errorf("the app-level token belongs to the app %s, not to %s", m[1], s.AppID)
	}
	client, err := webapi.New(webapi.Config{Token: wire.Secret(token), APIURL: s.APIURL, HTTP: service.SlackHTTPClient(s)})
	if err == nil {
		err = client.CheckSocketMode(ctx)
	}
	failure, fromSlack := errors.AsType[*webapi.Error](err)
	switch {
	case !fromSlack:
		return err
	case failure.Class == webapi.RateLimited: // Slack limits only tokens that it knows
		return nil
	case failure.Class == webapi.App || failure.Class == webapi.Permanent:
		return fmt.Errorf("the app-level token was refused (%s). %s", failure.Code, where)
	}
	return err
}

func (d *doctor) requestURLAdvice() string {
	return "start the service, and forward the paths below " + d.config.Server.PublicURL + "/slack/ to it; or set slack.mode to socket"
}

// callRequestURL sends the challenge with which Slack verifies a request URL. The service stores nothing for it.
func (d *doctor) callRequestURL(ctx context.Context) error {
	address, err := url.Parse(d.config.Server.PublicURL + slack.PathEvents)
	if err != nil || address.Host == "" {
		return errors.New("server.public_url is not set")
	}
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: d.opts.Now})
	if err != nil {
		return err
	}
	challenge, stamp := rand.Text(), strconv.FormatInt(d.opts.Now().Unix(), 10)
	body := `{"type":"url_verification","challenge":"` + challenge + `"}`
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address.String(), strings.NewReader(body))
	if err != nil {
		return err
	}
	mac := hmac.New(sha256.New, []byte(d.config.Slack.SigningSecrets[0].Reveal()))
	_, _ = io.WriteString(mac, "v0:"+stamp+":"+body) // a hash never fails
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Slack-Request-Timestamp", stamp)
	req.Header.Set("X-Slack-Signature", "v0="+hex.EncodeToString(mac.Sum(nil)))
	resp, err := executor.TokenClient(egress.Upstream{}, address).Do(req) // reaches this origin alone, and follows no redirect
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	echo, _ := io.ReadAll(resp.Body) // the client bounds it
	switch {
	case resp.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s refuses the signature: the service has another signing secret, or a proxy wants a login", address)
	case resp.StatusCode != http.StatusOK || !strings.Contains(string(echo), challenge):
		return fmt.Errorf("%s responds with status %d, and not as Countersign does", address, resp.StatusCode)
	}
	return nil
}
