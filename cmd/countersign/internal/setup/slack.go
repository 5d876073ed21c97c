package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/slackapp"
	"countersign/policy"
	"countersign/slack"
)

// workspace holds the Slack ids that the configuration needs.
type workspace struct {
	APIURL, TeamID, AppID  string
	ChannelID, ChannelName string
	GroupID                string
	Members                []string // instead of GroupID
}

var memberIDs = regexp.MustCompile(`^[UW][A-Z0-9]{2,}(,[UW][A-Z0-9]{2,})*$`)

// chooseSlack writes the manifest first, because the operator needs it to get a bot token.
func (in *installation) chooseSlack(ctx context.Context) error {
	if in.PublicURL = strings.TrimRight(in.PublicURL, "/"); in.PublicURL != "" && !strings.HasPrefix(in.PublicURL, "https://") {
		return errors.New("--public-url must begin with https://. Leave it out to use Socket Mode")
	}
	if err := in.writeManifest(); err != nil {
		return err
	}
	second, question := "SLACK_APP_TOKEN", "App-level token with connections:write (Basic Information)"
	if in.PublicURL != "" {
		second, question = "SLACK_SIGNING_SECRET", "Signing secret (Basic Information)"
	}
	if in.Getenv("SLACK_BOT_TOKEN") == "" {
		in.printf("\nTo approve in Slack, create an app from %s at https://api.slack.com/apps\n"+
			"(Create New App, From a manifest). Install it, and /invite @countersign to a channel.\n\n", in.path(manifestFile))
	}
	token, err := in.secret(ctx, "Bot token (OAuth & Permissions; empty for no Slack)", "SLACK_BOT_TOKEN")
	if err != nil || token == "" && in.Channel == "" && in.Approvers == "" {
		return err
	}
	if token != "" {
		if in.env[second], err = in.secret(ctx, question, second); err != nil {
			return err
		}
	}
	if in.env["SLACK_BOT_TOKEN"] = token; in.env[second] == "" {
		return fmt.Errorf("only the manifest was written. Set SLACK_BOT_TOKEN and %s, then run this command again", second)
	}
	in.Slack = &workspace{APIURL: in.Getenv("SLACK_API_URL")}
	client, err := slack.New(slack.Config{
		Token: slack.Secret(token), APIURL: in.Slack.APIURL, HTTP: service.SlackHTTPClient(policy.Slack{APIURL: in.Slack.APIURL}),
	})
	if err != nil {
		return err
	}
	if err := in.Slack.findApp(ctx, client); err != nil {
		return fmt.Errorf("look up the Slack app: %w. Check the bot token, and that the app was created from the manifest", err)
	}
	if err := in.askUntilFound(ctx, "Channel for requests", &in.Channel, client, in.Slack.findChannel); err != nil {
		return err
	}
	return in.askUntilFound(ctx, "User group that approves, or member IDs", &in.Approvers, client, in.Slack.findApprovers)
}

// askUntilFound repeats a question until find accepts the answer. Without questions, it tries the flag once.
func (in *installation) askUntilFound(ctx context.Context, question string, value *string, client *slack.Client,
	find func(context.Context, *slack.Client, string) error,
) error {
	for {
		if err := in.questions.ask(ctx, question, value); err != nil {
			return err
		}
		err := find(ctx, client, *value)
		if err == nil || in.questions == nil {
			return err
		}
		in.printf("%v.\n", err)
	}
}

// writeManifest keeps the manifest of an earlier run.
func (in *installation) writeManifest() error {
	app := slackapp.Options{Name: "Countersign", URL: in.PublicURL, Socket: in.PublicURL == "", Groups: true, Email: true}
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

func (w *workspace) findApp(ctx context.Context, client *slack.Client) error {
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
func (w *workspace) findChannel(ctx context.Context, client *slack.Client, name string) error {
	if name = strings.TrimPrefix(name, "#"); name == "" {
		return errors.New("name the channel for requests, such as --channel approvals")
	}
	channels, _, err := client.JoinedChannels(ctx, "", "")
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

func (w *workspace) findApprovers(ctx context.Context, client *slack.Client, name string) error {
	if ids := strings.Join(strings.Fields(strings.ReplaceAll(name, ",", " ")), ","); memberIDs.MatchString(ids) {
		w.Members = slices.Compact(slices.Sorted(strings.SplitSeq(ids, ",")))
		return nil
	}
	groups, err := client.UserGroups(ctx)
	if err != nil {
		return fmt.Errorf("list the user groups: %w. Without user groups, give member IDs", err)
	}
	name = strings.TrimPrefix(name, "@")
	var handles []string
	for _, g := range groups {
		if g.Disabled {
			continue
		}
		if name != "" && (g.ID == name || strings.EqualFold(g.Handle, name)) {
			w.GroupID = g.ID
			return nil
		}
		handles = append(handles, fmt.Sprintf("%q", g.Handle))
	}
	return fmt.Errorf("there is no user group %q for --approvers. Give member IDs, or a user group (found: %s)",
		name, cmp.Or(strings.Join(handles[:min(len(handles), 20)], ", "), "none"))
}
