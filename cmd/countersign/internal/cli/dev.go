package cli

import (
	"cmp"

	"countersign/cmd/countersign/internal/dev"
)

type devCmd struct {
	Port     int    `help:"First of four ports on 127.0.0.1: API, Slack page, demo upstream, demo receiver. 0 picks free ones." default:"8080"`
	Dir      string `help:"Data directory, kept between starts. Default: /var/lib/countersign/dev for root, else countersign/dev in the user's data directory." placeholder:"DIR"`
	Upstream string `help:"Also gate this real API, with the local Slack. Its token is $NAME_TOKEN." placeholder:"NAME=URL"`
	Callback string `help:"Also allow callbacks to your own receiver. The demo prints its secret." placeholder:"URL"`
	Fresh    bool   `help:"Delete the tickets and keys of earlier runs first, and set an edited demo policy aside."`
	JSON     bool   `help:"Print the addresses and keys as one JSON line, then one JSON line per event."`
	LogLevel string `help:"Minimum log level on stderr: debug, info, warn (default) or error (or $LOG_LEVEL)." placeholder:"LEVEL" completes:"debug,info,warn,error"`
}

// Help is shown below the flags.
func (devCmd) Help() string {
	return `Starts everything on this machine, with nothing to configure: an embedded Postgres, the service,
a local Slack to click in, a demo upstream, a demo callback receiver that checks signatures, and a
demo policy. Prints the links and a first call, and then one line for every event. The file
examples.txt in its directory has all keys, the settings for agents, and a command for each of

  (a) a call that is allowed outright        (c) two stages, a quorum of two, an escalation
  (b) a call that needs one approver         (d) a call that is denied by rule
  (e) a call that is also sent by direct message, and approved by typing its fingerprint
  (f) a call that is approved with a passkey in the console
  (g) calls within a budget                  (i) thirty calls that share one message
  (h) a standing approval                    (j) a preview of old and new values
  (k) one approval for a whole command       (l) a form

For an application's tests, run it with --json --port 0 --dir TEMP. A call to the upstream billing
ends by itself within seconds if a field of its JSON body, or its path, ends in one of

  test_succeeded, test_denied, test_expired, test_failed, test_failed_in_doubt,
  test_outcome_unknown

Ctrl-C stops everything. Tickets and your edits to the demo policy are kept for the next start.`
}

// Run runs the demo until the process is stopped.
func (c devCmd) Run(env environment) error {
	log, err := logFlags{LogLevel: cmp.Or(c.LogLevel, env.getenv("LOG_LEVEL"), "warn")}.logger(env)
	if err != nil {
		return err
	}
	if !env.sharesProcess {
		setDefaultLogger(log)
	}
	return dev.Run(env.ctx, dev.Options{
		Port: c.Port, Dir: c.Dir, Fresh: c.Fresh, JSON: c.JSON, Upstream: c.Upstream, Callback: c.Callback,
		Version: env.version, Getenv: env.getenv, Stdout: env.stdout, Now: env.now, Log: log, MostConnections: env.mostConnections,
	})
}
