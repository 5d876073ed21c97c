package inbound

import (
	"encoding/json"
	"net/url"
	"strconv"
	"unicode/utf8"

	"countersign/internal/text/boundedjson"
)

// MaxCommandText bounds what is typed after a slash command, in bytes.
const MaxCommandText = 2000

// Command holds the fields that Countersign reads from an authenticated slash command.
type Command struct {
	// Name is the command with its slash, such as "/approvals".
	Name string
	// Text is what was typed after it, as it was typed.
	Text string
	// User typed the command. User.TeamID is empty, because a command never leaves its workspace.
	User User
	// TeamID and EnterpriseID are as in [Interaction]; at least one is set.
	TeamID, EnterpriseID string
	// EnterpriseInstall says that the app is installed for the whole organisation.
	EnterpriseInstall bool
	AppID             string
	Channel           string
	TriggerID         string
	ResponseURL       string
}

// commandFields are the fields of a command that are read; each must be there at most once.
var commandFields = []string{
	"command", "text", "user_id", "team_id", "enterprise_id", "is_enterprise_install", "api_app_id", "channel_id", "trigger_id", "response_url",
}

// ParseCommand parses the body of a slash command that [Verifier.Verify] has accepted. The body must be a form of at
// most [MaxInteraction] bytes, and no field that is read may appear twice. Every error is [ErrMalformed].
func ParseCommand(raw []byte) (Command, error) {
	if len(raw) > MaxInteraction {
		return Command{}, malformed("more than %d bytes", MaxInteraction)
	}
	form, err := url.ParseQuery(string(raw))
	if err != nil {
		return Command{}, malformed("not a form")
	}
	fields := map[string]string{}
	for _, name := range commandFields {
		if n := len(form[name]); n > 1 {
			return Command{}, malformed("%s appears %d times", name, n)
		}
		fields[name] = form.Get(name)
	}
	return commandOf(fields)
}

// ParseCommandJSON is [ParseCommand] for the payload of an envelope of Socket Mode.
func ParseCommandJSON(raw []byte) (Command, error) {
	if err := bounded(raw); err != nil {
		return Command{}, err
	}
	var all map[string]json.RawMessage
	if err := boundedjson.Unmarshal(raw, &all); err != nil || all == nil {
		return Command{}, malformed("not the JSON of a command")
	}
	fields := map[string]string{}
	for _, name := range commandFields {
		value, ok := textOf(all[name])
		if !ok {
			return Command{}, malformed("%s is not a string", name)
		}
		fields[name] = value
	}
	return commandOf(fields)
}

// textOf reads a JSON string, boolean or null as a string.
func textOf(raw json.RawMessage) (string, bool) {
	if len(raw) == 0 || string(raw) == "null" {
		return "", true
	}
	var text string
	if json.Unmarshal(raw, &text) == nil {
		return text, true
	}
	var flag bool
	if json.Unmarshal(raw, &flag) == nil {
		return strconv.FormatBool(flag), true
	}
	return "", false
}

func commandOf(f map[string]string) (Command, error) {
	c := Command{
		Name: f["command"], Text: f["text"], User: User{ID: f["user_id"]}, TeamID: f["team_id"], EnterpriseID: f["enterprise_id"],
		EnterpriseInstall: f["is_enterprise_install"] == "true", AppID: f["api_app_id"], Channel: f["channel_id"],
		TriggerID: f["trigger_id"], ResponseURL: f["response_url"],
	}
	switch {
	case len(c.Name) < 2 || len(c.Name) > 33 || c.Name[0] != '/':
		return Command{}, malformed("no command")
	case len(c.Text) > MaxCommandText || !utf8.ValidString(c.Text):
		return Command{}, malformed("the text is too long or not valid UTF-8")
	case f["is_enterprise_install"] != "" && f["is_enterprise_install"] != "true" && f["is_enterprise_install"] != "false":
		return Command{}, malformed("is_enterprise_install is neither true nor false")
	}
	if err := identify(c.User, c.AppID, c.TeamID, c.EnterpriseID); err != nil {
		return Command{}, err
	}
	if err := checkIDs(c.Channel); err != nil {
		return Command{}, err
	}
	return c, nil
}
