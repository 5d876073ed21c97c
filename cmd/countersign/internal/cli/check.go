package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"countersign/cmd/countersign/internal/service"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/pgadmin"
	"countersign/policy"
	"countersign/policy/configschema"
)

type checkCmd struct {
	checkedPolicyFlags
	Schema bool `help:"Print the configuration's JSON Schema, for editors, and check nothing."`
}

// Help is shown below the flags.
func (checkCmd) Help() string {
	return `Loads the configuration and its secrets as serve would, and prints each problem and warning. The exit
code is 2 if it is invalid. countersign doctor also checks the database, Slack and upstreams.

An editor with the YAML language server completes and explains a file that begins with this line:

  # yaml-language-server: $schema=./` + configschema.FileName + `

init writes both. To write the schema again after an upgrade:

  countersign check --schema > ` + configschema.FileName
}

// Run checks the configuration, or prints the schema.
func (c checkCmd) Run(env environment) error {
	if c.Schema {
		_, err := io.WriteString(env.stdout, configschema.JSON)
		return err
	}
	path, err := c.path(env)
	if err != nil {
		return err
	}
	from := service.ConfigSource{Path: path, Getenv: env.getenv, Strict: c.Strict}
	config, err := from.Load()
	if err != nil {
		return err
	}
	return checkConfig(env, &from, config)
}

// checkConfig prints the warnings of a loaded configuration, and makes the checks of a start that need no database.
func checkConfig(env environment, from *service.ConfigSource, config *policy.Config) error {
	for _, w := range append(from.Warnings(config), from.AccessWarnings(env.ctx, config)...) {
		_, _ = fmt.Fprintln(env.stderr, "warning:", w)
	}
	if err := checkDatabaseURLs(env, config); err != nil {
		return err
	}
	if err := service.CheckKeys(env.ctx, config, env.getenv); err != nil {
		return err
	}
	if err := from.CheckLogKey(env.ctx, config); err != nil {
		return err
	}
	return printSummary(env.stdout, from.Path, config)
}

// checkDatabaseURLs checks the form of the URLs that serve would connect to.
func checkDatabaseURLs(env environment, config *policy.Config) error {
	check := func(configured policy.Secret, variable string) error {
		name := cmp.Or(configured.Ref(), variable)
		address, err := pgadmin.CleanURL(cmp.Or(configured.Reveal(), env.getenv(variable)))
		if err != nil {
			return usageError{fmt.Errorf("%s is %w", name, err)}
		}
		_, err = pgadmin.ConnConfig(address)
		if missing, ok := errors.AsType[*fs.PathError](err); ok { // it may exist where the service runs
			_, _ = fmt.Fprintf(env.stderr, "warning: %s names a file that cannot be read here, so serve would not start: %s\n", name, term.Line(missing.Error()))
		}
		return nil
	}
	return errors.Join(check(config.Database.URL, "DATABASE_URL"), check(config.Database.ReadURL, "READ_DATABASE_URL"))
}

// printSummary describes a valid configuration.
func printSummary(w io.Writer, name string, config *policy.Config) error {
	text := fmt.Sprintf("%s is valid: rules %d, callers %d, upstreams %d, people %d\n",
		name, len(config.Rules), len(config.Callers), len(config.Upstreams), len(config.People))
	if !config.Slack.Configured() && !config.SMTP.Configured() {
		text += "it has no slack section: " + service.NoSlackEffect + "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}
