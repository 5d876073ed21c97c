package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/execution"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
)

// overdueToken is the remaining lifetime at which a rotating token counts as not renewed. The service renews it two
// hours before it expires.
const overdueToken = 110 * time.Minute

const replaceRefreshToken = "look for oauth.v2.access in the service's log, and check slack.client_id and client_secret; " +
	"if the refresh token was used up, install the app again, set the new slack.refresh_token and restart"

// tokenState is what the database says about token rotation.
type tokenState struct {
	webapi.SealedTokens
	// running is true if a process has loaded this configuration.
	running bool
}

// botToken returns the token that the service uses. With token rotation, that is the one in the database. The doctor
// never renews it, because a refresh token works only once. It returns false after reporting that there is none.
func (d *doctor) botToken(ctx context.Context) (wire.Secret, bool) {
	s := d.config.Slack
	configured := wire.Secret(s.BotToken.Reveal())
	if s.RefreshToken.IsZero() {
		return configured, true
	}
	state, err := d.readTokenState(ctx)
	if err != nil {
		d.fail("cannot read the rotating bot token from the database: "+oneLine(err), "run countersign doctor --only database")
		return "", false
	}
	token, err := webapi.StoredToken(webapi.TokensConfig{
		AppID: s.AppID, ClientSecret: wire.Secret(s.ClientSecret.Reveal()), RefreshToken: wire.Secret(s.RefreshToken.Reveal()),
	}, state.Sealed)
	switch {
	case errors.Is(err, webapi.ErrNoStoredToken) && !state.running:
		d.warn("slack.refresh_token has not been used yet, so slack.bot_token is checked instead", "start the service, and run doctor again")
		return configured, true
	case errors.Is(err, webapi.ErrNoStoredToken):
		d.fail("the service runs, but has no bot token from slack.refresh_token, so it cannot post cards", replaceRefreshToken)
	case err != nil:
		d.fail("the service cannot post cards with this slack.client_secret: "+err.Error(),
			"a new client secret needs a new refresh token: install the app again, set slack.refresh_token and restart")
	case state.Left <= 0 && !state.running:
		d.fail("the stored bot token has expired, so Slack was not checked", "start the service, which renews it, and run doctor again")
	case state.Left <= 0:
		d.fail("the stored bot token has expired, and the service has not renewed it", replaceRefreshToken)
	case state.Left < overdueToken && state.running:
		d.fail(fmt.Sprintf("the stored bot token expires in %s, and the service has not renewed it", state.Left.Round(time.Minute)), replaceRefreshToken)
		return token, true
	default:
		d.ok(fmt.Sprintf("token rotation: the stored bot token is checked, and expires in %s", state.Left.Round(time.Minute)))
		return token, true
	}
	return "", false
}

// readTokenState returns the zero state if there is no database yet.
func (d *doctor) readTokenState(ctx context.Context) (state tokenState, err error) {
	pool, err := d.openDatabase(ctx)
	if errors.Is(err, service.ErrNoDatabase) {
		return state, nil
	}
	if err != nil {
		return state, err
	}
	defer pool.Close()
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	err = pool.QueryRow(ctx, `SELECT sealed, expires_at - clock_timestamp() FROM slack_tokens WHERE app_id = $1`, d.config.Slack.AppID).
		Scan(&state.Sealed, &state.Left)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return state, err
	}
	processes, err := execution.Processes(ctx, pool)
	state.running = slices.ContainsFunc(processes, func(p execution.Process) bool { return p.Config == d.config.Digest })
	return state, err
}
