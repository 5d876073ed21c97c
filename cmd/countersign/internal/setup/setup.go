// Package setup implements countersign init, which writes a working directory for serve.
package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/service"
	"countersign/internal/openapidoc"
	"countersign/internal/openapirule"
	"countersign/internal/preset"
)

// Options are the flags of init, and its inputs and outputs.
type Options struct {
	Upstream, Preset, OpenAPI  string
	Operations                 []string
	AWSService, AWSRegion      string
	Channel, Approvers         string
	PublicURL, Listen          string
	Dir, DataDir, DatabaseName string
	Getenv                     func(string) string
	Stdin                      io.Reader
	Stdout                     io.Writer
	Doctor                     doctor.Options // the operator, clock and style of the final check
}

// installation is what one run has learned so far. The templates read its exported fields.
type installation struct {
	Options
	API      *Upstream
	Slack    *workspace // nil without Slack
	Rules    []openapirule.Rule
	Starter  preset.Starter
	Database *database // nil for the embedded Postgres
	// CallerHash, ApproverHash and OperatorHash are the hashes of the generated keys.
	CallerHash, ApproverHash, OperatorHash string

	env       map[string]string // the variables for the env file
	questions *prompter         // nil if init asks nothing
}

// Run writes the directory, runs doctor and prints the first call. If it fails before doctor, only the manifest stays.
func Run(ctx context.Context, o Options) error {
	in := &installation{Options: o, env: map[string]string{}}
	if o.Upstream == "" && o.Preset == "" {
		in.questions = newPrompter(o.Stdin, o.Stdout)
	}
	for _, step := range []func(context.Context) error{in.checkDir, in.chooseUpstream, in.chooseDatabase, in.chooseSlack} {
		if err := step(ctx); err != nil {
			return service.ConfigError{Err: err}
		}
	}
	if err := in.install(ctx); err != nil {
		return err
	}
	check := o.Doctor
	check.ConfigPath, check.Getenv, check.Stdout, check.Stderr = in.path(ConfigFile), in.lookup, o.Stdout, io.Discard
	err := doctor.Run(ctx, check)
	in.printNextSteps()
	if err != nil {
		return fmt.Errorf("%w. The files are written: fix what failed, then run countersign doctor in %s", err, in.Dir)
	}
	return nil
}

func (in *installation) path(name string) string   { return filepath.Join(in.Dir, name) }
func (in *installation) lookup(name string) string { return in.env[name] }
func (in *installation) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(in.Stdout, format, args...)
}

func (in *installation) chooseUpstream(ctx context.Context) (err error) {
	if err := in.questions.ask(ctx, "API to gate, as NAME=URL", &in.Upstream); err != nil {
		return err
	}
	if in.API, err = parseUpstream(in.Upstream, in.Preset, in.Getenv); err != nil {
		return err
	}
	if err := in.chooseAWSSigning(ctx); err != nil {
		return err
	}
	if err := in.draftRules(); err != nil {
		return err
	}
	for _, variable := range in.API.variables() {
		value, err := in.secret(ctx, "Its "+variable+" (empty for none)", variable)
		if err != nil {
			return err
		}
		if value != "" {
			in.API.secrets[variable], in.env[variable] = value, value
		}
	}
	if len(in.API.secrets) == 0 && in.API.serviceNeedsAuth() {
		return errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Without them, the configuration cannot say which AWS service this host is")
	}
	if len(in.API.secrets) == 0 {
		in.printf("%s is not set, so calls to %s carry no credentials.\n", in.API.variables()[0], in.API.Name)
	}
	return in.questions.ask(ctx, "Address to listen on", &in.Listen)
}

// manyRules is the number of drafted rules above which init suggests choosing operations.
const manyRules = 50

// draftRules drafts the rules for --openapi.
func (in *installation) draftRules() error {
	if in.OpenAPI == "" {
		if len(in.Operations) > 0 {
			return errors.New("--operations needs --openapi")
		}
		return nil
	}
	var doc *openapidoc.Document
	var notes []string
	text, err := openapidoc.ReadFile(in.OpenAPI)
	if err == nil {
		doc, err = openapidoc.Parse(text)
	}
	if err == nil {
		in.Rules, notes, err = openapirule.Draft(doc, in.Operations, in.API.base)
	}
	if err != nil {
		return fmt.Errorf("--openapi %s: %w", in.OpenAPI, err)
	}
	in.printf("Drafted %d rules. A write that matches none of them still needs approval.\n", len(in.Rules))
	if len(in.Rules) > manyRules {
		in.printf("For a shorter policy, choose operations with --operations, such as --operations 'tag:NAME,DELETE *'.\n")
	}
	for _, note := range notes {
		in.printf("Note: %s.\n", note)
	}
	return nil
}

var awsName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]{0,63}$`)

// chooseAWSSigning completes the signing name and the region, and asks for what the host does not say.
func (in *installation) chooseAWSSigning(ctx context.Context) error {
	if in.API.preset != "aws" {
		if in.AWSService+in.AWSRegion != "" {
			return errors.New("--aws-service and --aws-region need --preset aws")
		}
		return nil
	}
	aws := &in.API.aws
	aws.Service, aws.Region = cmp.Or(in.AWSService, aws.Service), cmp.Or(in.AWSRegion, aws.Region)
	for _, part := range []struct {
		value               *string
		what, example, flag string
	}{
		{&aws.Service, "signing name", "s3", "--aws-service"},
		{&aws.Region, "region", "eu-west-1", "--aws-region"},
	} {
		if *part.value == "" {
			if err := in.questions.ask(ctx, "Its AWS "+part.what+", such as "+part.example, part.value); err != nil {
				return err
			}
		}
		if !awsName.MatchString(*part.value) {
			return fmt.Errorf("init needs the AWS %s of %s. Give it with %s, such as %[3]s %s", part.what, in.API.URL, part.flag, part.example)
		}
	}
	return nil
}

// secret returns a variable's value, and asks for it if it is not set.
func (in *installation) secret(ctx context.Context, question, variable string) (value string, err error) {
	switch value = strings.TrimSpace(in.Getenv(variable)); {
	case in.questions == nil:
	case value == "":
		value, err = in.questions.askSecret(ctx, question)
	default:
		in.printf("Using %s from the environment.\n", variable)
	}
	if strings.ContainsFunc(value, unicode.IsControl) {
		return "", fmt.Errorf("%s has a line break or a control character. Copy it again", variable)
	}
	return value, err
}

// install writes the files, loads them as serve would, and creates the database. A failure removes the files.
func (in *installation) install(ctx context.Context) (err error) {
	files, err := in.render()
	if err != nil {
		return err
	}
	var created createdPaths
	defer func() {
		if err != nil {
			err = errors.Join(err, created.remove())
		}
	}()
	if err := in.write(files, &created); err != nil {
		return err
	}
	if _, err := (&service.ConfigSource{Path: in.path(ConfigFile), Getenv: in.lookup}).Load(); err != nil {
		return fmt.Errorf("these settings give an invalid configuration, so it was not kept:\n%w", err)
	}
	if in.Database != nil {
		if err := in.Database.create(ctx, in.Stdout); err != nil {
			return err
		}
	}
	in.printf("\nWrote %s, %s, %s and keys/ in %s.\nBack up keys/: the stored data cannot be read without it.\n\n", ConfigFile, envfile.Name, fixtureFile, in.Dir)
	return nil
}

func (in *installation) printNextSteps() {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(in.env)), "DATABASE_URL")))) {
		if set := strings.TrimSpace(in.Getenv(name)); set != "" && set != in.env[name] {
			in.printf("\nWarning: this shell sets %s, which overrides %s. Unset it before you start the service.\n", name, envfile.Name)
		}
	}
	address := cmp.Or(in.PublicURL, "http://"+in.Listen)
	in.printf(`
In %s, start the service:

  countersign serve

Then make a call that needs approval. Replace PATH with a path of the API:

  curl -X POST %s/proxy/%s/PATH -H "Authorization: Bearer $(cat %s)"

`, in.Dir, address, in.API.Name, callerKeyFile)
	if in.Slack != nil {
		in.printf("Approve it in #%s.\n", in.Slack.ChannelName)
		return
	}
	in.printf("List it with:  countersign tickets --server %[1]s --key-file %[2]s\nApprove it with:  countersign approve ID --server %[1]s --key-file %[2]s\n", address, approverKeyFile)
}
