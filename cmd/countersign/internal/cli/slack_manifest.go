package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/goccy/go-yaml"

	"countersign/cmd/countersign/internal/slackapp"
	"countersign/policy"
)

type slackCmd struct {
	Manifest slackManifestCmd `cmd:"" help:"Print the Slack app manifest for a configuration."`
	Check    slackCheckCmd    `cmd:"" help:"Prove the connection to Slack with a test card, while the service runs."`
	Emulator slackEmulatorCmd `cmd:"" help:"Run a local Slack emulator, for trying out and testing any Slack app."`
}

type slackManifestCmd struct {
	policyFlags
	URL     string `help:"Where Slack reaches Countersign, instead of server.public_url of the configuration." placeholder:"URL" name:"url"`
	Name    string `help:"Name of the app, at most 35 characters." default:"Countersign"`
	Socket  bool   `help:"Use Socket Mode, which needs no public address. Default: slack.mode."`
	Email   bool   `help:"Request e-mail addresses, to match people by them. Default: slack.match_email."`
	History bool   `help:"Request message history, to find a card if Slack's response to its post is lost. Without it, an outdated copy can remain." default:"true" negatable:""`
	Org     bool   `help:"Allow an install for a whole Enterprise Grid organisation. On if the configuration has enterprise_ids."`
	YAML    bool   `help:"Print YAML. The default." xor:"form" name:"yaml"`
	JSON    bool   `help:"Print JSON." xor:"form" name:"json"`
}

// Help is shown below the flags.
func (slackManifestCmd) Help() string {
	return `Paste it at https://api.slack.com/apps, Create New App, From a manifest. It requests only the
scopes and events that the configuration needs, or a common set without --config. The remaining
manual steps are printed on stderr.`
}

// Run prints the manifest on stdout and the remaining setup steps on stderr.
func (c slackManifestCmd) Run(env environment) error {
	config, err := c.config(env)
	if err != nil {
		return err
	}
	w, err := c.options(config)
	if err != nil {
		return err
	}
	raw, err := json.MarshalIndent(slackapp.NewManifest(w), "", "  ")
	if err != nil {
		return fmt.Errorf("write the manifest: %w", err)
	}
	if c.JSON {
		raw = append(raw, '\n')
	} else if raw, err = yaml.JSONToYAML(raw); err != nil {
		return fmt.Errorf("write the manifest: %w", err)
	}
	if _, err := env.stdout.Write(raw); err != nil {
		return err
	}
	_, err = fmt.Fprint(env.stderr, w.NextSteps())
	return err
}

// config returns nil if only --url or --socket was given.
func (c slackManifestCmd) config(env environment) (*policy.Config, error) {
	named := cmp.Or(c.Config, env.getenv("COUNTERSIGN_CONFIG")) != ""
	switch {
	case named:
		path, err := c.path(env)
		if err != nil {
			return nil, err
		}
		config, err := policy.LoadBeforeApp(path)
		if err != nil {
			return nil, usageError{err}
		}
		return config, nil
	case c.URL == "" && !c.Socket:
		return nil, usageError{errors.New("give --config FILE, or --url https://…, or --socket")}
	}
	return nil, nil //nolint:nilnil // the configuration is optional
}

// options merges the flags and the configuration.
func (c slackManifestCmd) options(config *policy.Config) (slackapp.Options, error) {
	w := slackapp.Options{
		Name: c.Name, URL: c.URL, Socket: c.Socket, Groups: true, Email: c.Email, History: c.History, Org: c.Org,
	}
	if config != nil {
		s := config.Slack
		w.URL = cmp.Or(c.URL, config.Server.PublicURL)
		w.Socket = c.Socket || s.Mode == "socket"
		w.Email = c.Email || s.MatchEmail || config.HasUnlistedPeople()
		w.Groups = len(config.UserGroups()) > 0
		w.Rotation, w.Org = !s.RefreshToken.IsZero(), c.Org || len(s.EnterpriseIDs) > 0
	}
	if n := len([]rune(w.Name)); n < 1 || n > 35 || strings.ContainsFunc(w.Name, func(r rune) bool { return r < ' ' }) {
		return w, usageError{errors.New("--name must be 1 to 35 characters")}
	}
	if w.Socket {
		return w, nil
	}
	err := checkManifestURL(&w)
	return w, err
}

// checkManifestURL checks that Slack accepts the URL, and trims trailing slashes.
func checkManifestURL(w *slackapp.Options) error {
	u, err := url.Parse(w.URL)
	switch {
	case err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || (u.Scheme != "http" && u.Scheme != "https"):
		return usageError{fmt.Errorf("%q is not a server URL; give --url https://…", w.URL)}
	case u.Scheme != "https":
		return usageError{fmt.Errorf("slack calls https addresses only, and this is %s: set server.public_url to an address "+
			"that Slack can reach, give --url, or use --socket, which needs no public address", w.URL)}
	}
	w.URL = strings.TrimRight(w.URL, "/")
	return nil
}
