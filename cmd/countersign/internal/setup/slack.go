package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"strings"

	"github.com/goccy/go-yaml"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/slackapp"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/internal/text/termtext"
	"countersign/policy"
)

// workspace holds the Slack ids that the configuration needs.
type workspace struct {
	APIURL, TeamID, AppID  string
	ChannelID, ChannelName string
	GroupID                string
	Members                []member // instead of GroupID
	client                 *webapi.Client
	users                  []webapi.UserFacts // all members, once a name was searched
	progress               func(string)       // prints a line while Slack is slow
}

// chooseSlack writes the manifest first, because the operator needs it to get a bot token.
func (in *installation) chooseSlack(ctx context.Context) error {
	if err := in.writeManifest(); err != nil {
		return err
	}
	if in.Getenv("SLACK_BOT_TOKEN") == "" {
		link, err := newAppLink(in.path(manifestFile))
		if err != nil {
			return err
		}
		in.printf("\nTo approve in Slack, open this link. It creates an app from %s.\n\n%s\n\n"+
			"If Slack's editor opens empty, paste that file into it.\n"+
			"Install the app, and /invite @countersign to a channel. Each installation needs its own app.\n%s.\n\n", in.path(manifestFile), link, slackapp.RenameCommand)
	}
	w := &workspace{APIURL: in.Getenv("SLACK_API_URL"), progress: func(line string) { in.printf("%s.\n", line) }}
	if err := in.questions.repeat(ctx, func() error { return in.chooseBotToken(ctx, w) }); err != nil || w.client == nil {
		return err
	}
	if err := in.questions.repeat(ctx, func() error { return in.chooseClickSecret(ctx, w) }); err != nil {
		return err
	}
	if err := in.questions.ask(ctx, "Channel for requests", &in.Channel, func() error { return w.findChannel(ctx, in.Channel) }); err != nil {
		return err
	}
	err := in.questions.ask(ctx, "User group that approves, or people's names or e-mail addresses", &in.Approvers,
		func() error { return w.findApprovers(ctx, in.Approvers) })
	for _, m := range w.Members {
		in.printf("Approver %s is %s (%s).\n", m.Name, termtext.Escape(m.fullName), m.ID)
	}
	in.Slack = w
	return err
}

// newAppLink returns the link that opens Slack's dialog for a new app, with a manifest file filled in.
func newAppLink(path string) (string, error) {
	text, err := os.ReadFile(path) //nolint:gosec // in the operator's own directory
	if err == nil {
		text, err = yaml.YAMLToJSON(text)
	}
	var manifest bytes.Buffer
	if err == nil {
		err = json.Compact(&manifest, text)
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w. Delete it to get a new one", path, err)
	}
	escaped := strings.ReplaceAll(url.QueryEscape(manifest.String()), "+", "%20") // a browser's decodeURIComponent keeps +
	return "https://api.slack.com/apps?new_app=1&manifest_json=" + escaped, nil
}

// clickSecret returns the variable with which Slack's requests are received, and the question for it.
func (in *installation) clickSecret() (variable, question string) {
	if in.Socket {
		return "SLACK_APP_TOKEN", "App-level token with connections:write (Basic Information)"
	}
	return "SLACK_SIGNING_SECRET", "Signing secret (Basic Information)"
}

// slackSecret asks for one of Slack's secrets. Slack's own examples show them after "Bearer".
func (in *installation) slackSecret(ctx context.Context, question, variable string) (string, error) {
	value, err := in.secret(ctx, question, variable)
	if m := withScheme.FindStringSubmatch(value); m != nil {
		value = m[2]
	}
	return value, err
}

func (in *installation) missingSlackSecret() error {
	if in.questions != nil {
		return errors.New("it is needed for approvals in Slack")
	}
	variable, _ := in.clickSecret()
	return fmt.Errorf("only the manifest was written. Set SLACK_BOT_TOKEN and %s, then run this command again", variable)
}

// chooseBotToken leaves w without a client if there is to be no Slack.
func (in *installation) chooseBotToken(ctx context.Context, w *workspace) error {
	token, err := in.slackSecret(ctx, "Bot token (OAuth & Permissions; empty for no Slack)", "SLACK_BOT_TOKEN")
	switch {
	case err != nil || token == "" && in.Channel == "" && in.Approvers == "":
		return err
	case token == "":
		return in.missingSlackSecret()
	case strings.HasPrefix(token, "xapp-"):
		return errors.New("the bot token (SLACK_BOT_TOKEN) begins with xoxb-, and this is the app-level token (SLACK_APP_TOKEN)")
	case strings.HasPrefix(token, "xoxp-"):
		return errors.New("this is a user's token. Give the Bot User OAuth Token, which begins with xoxb-")
	}
	client, err := webapi.New(webapi.Config{Token: wire.Secret(token), APIURL: w.APIURL, HTTP: service.SlackHTTPClient(policy.Slack{APIURL: w.APIURL})})
	if err == nil {
		err = w.findApp(ctx, client)
	}
	if err != nil {
		return fmt.Errorf("look up the Slack app: %w. Check the bot token, and that the app was created from the manifest", err)
	}
	w.client, in.env["SLACK_BOT_TOKEN"] = client, token
	return nil
}

func (in *installation) chooseClickSecret(ctx context.Context, w *workspace) error {
	variable, question := in.clickSecret()
	value, err := in.slackSecret(ctx, question, variable)
	in.env[variable] = value
	switch {
	case err != nil:
		return err
	case value == "":
		return in.missingSlackSecret()
	case in.Socket:
		return doctor.CheckAppToken(ctx, policy.Slack{APIURL: w.APIURL, AppID: w.AppID}, value)
	case strings.HasPrefix(value, "xox") || strings.HasPrefix(value, "xapp-"):
		return errors.New("this is a token. The signing secret (SLACK_SIGNING_SECRET) is under Basic Information, App Credentials")
	}
	return nil
}

// writeManifest keeps the manifest of an earlier run.
func (in *installation) writeManifest() error {
	app := slackapp.Starter()
	app.URL, app.Socket = in.PublicURL, in.Socket
	text, err := json.Marshal(slackapp.NewManifest(app))
	if err == nil {
		text, err = yaml.JSONToYAML(text)
	}
	if err == nil {
		err = os.MkdirAll(in.Dir, 0o755) //nolint:gosec // the embedded Postgres may run under another account
	}
	if err == nil {
		err = new(createdPaths).writeFile(in.path(manifestFile), string(text), 0o644)
	}
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if existing, _ := os.ReadFile(in.path(manifestFile)); string(existing) != string(text) {
		in.printf("Kept %s, which differs from the manifest for these settings. Delete it to get a new one.\n", in.path(manifestFile))
	}
	return nil
}

func (w *workspace) findApp(ctx context.Context, client *webapi.Client) error {
	id, err := client.Auth(ctx)
	if err != nil {
		return err
	}
	if id.EnterpriseInstall {
		return errors.New("it is installed for a whole organisation, and init needs an install in one workspace")
	}
	w.TeamID = id.TeamID
	w.AppID, err = client.AppID(ctx, id.BotID)
	return err
}

// findChannel searches the channels that the bot is in, because it cannot post in others.
func (w *workspace) findChannel(ctx context.Context, name string) error {
	if name = strings.TrimPrefix(name, "#"); name == "" {
		return errors.New("name the channel for requests, such as --channel approvals")
	}
	channels, err := webapi.ListAll(ctx, w.progress, func(cursor string) ([]webapi.ConversationFacts, string, error) {
		return w.client.JoinedChannels(ctx, "", cursor)
	})
	if err != nil {
		return fmt.Errorf("list the app's channels: %w", err)
	}
	for _, c := range channels {
		if !c.Archived && (c.ID == name || strings.EqualFold(c.Name, name)) {
			w.ChannelID, w.ChannelName = c.ID, c.Name
			return nil
		}
	}
	return fmt.Errorf("the app is not in a channel named %q. Type /invite @countersign there, and try again", name)
}
