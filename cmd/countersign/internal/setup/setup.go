// Package setup implements countersign init, which writes a working directory for serve.
package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/cmd/countersign/internal/envfile"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/pgadmin"
	"countersign/internal/call/preset"
	"countersign/internal/openapi/openapidoc"
	"countersign/internal/openapi/openapirule"
	"countersign/policy"
)

// Options are the flags of init, and its inputs and outputs.
type Options struct {
	Upstream, Preset, OpenAPI  string
	Operations                 []string
	AWSService, AWSRegion      string
	Channel, Approvers, Caller string
	PublicURL, Listen          string
	Callback                   string
	Socket                     bool // use Socket Mode although PublicURL is set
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
	Receiver *Receiver  // nil without callbacks
	Rules    []openapirule.Rule
	Starter  preset.Starter
	Database *database // nil for the embedded Postgres
	// CallerHash, ApproverHash and OperatorHash are the hashes of the generated keys.
	CallerHash, ApproverHash, OperatorHash string

	env       map[string]string // the variables for the env file
	asked     map[string]bool   // the variables whose value from the environment has been tried
	packaged  bool              // the Debian package's unit runs this folder
	questions *prompter         // nil if init asks nothing
}

// Run writes the directory, prints the first call, and runs doctor. It ends with the problems and one next step.
// If it fails before doctor, only the manifest stays.
func Run(ctx context.Context, o Options) error {
	in := newInstallation(o)
	if o.Upstream == "" && o.Preset == "" {
		in.questions = newPrompter(o.Stdin, o.Stdout)
	}
	err := in.choose(ctx)
	if err == nil {
		err = in.install(ctx)
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("init was interrupted, and installed nothing. Run it again when you are ready")
	} else if err != nil {
		return err
	}
	in.printFirstCall()
	check := o.Doctor
	check.NotStarted, check.OnlyProblems = true, check.Style.Width > 0
	check.ConfigPath, check.Getenv, check.Stdout, check.Stderr = in.path(ConfigFile), in.lookup, o.Stdout, io.Discard
	err = doctor.Run(ctx, check)
	in.printOverrides()
	if err != nil {
		return fmt.Errorf("%w. The files are written: fix what failed, then run countersign doctor in %s", err, in.Dir)
	}
	if in.packaged {
		in.printf("Next, start the service, and run the other commands as root in %s:\n\n  sudo systemctl enable --now countersign\n", in.Dir)
	} else {
		in.printf("Next, start the service in %s:\n\n  countersign serve\n", in.Dir)
	}
	return nil
}

func newInstallation(o Options) *installation {
	o.Socket = o.Socket || o.PublicURL == ""
	return &installation{Options: o, env: map[string]string{}, asked: map[string]bool{}}
}

// choose completes the settings. It checks the flags before the first question, and each answer at its prompt.
func (in *installation) choose(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		in.checkFlags, in.checkReceiver, in.checkDir,
		in.chooseUpstream, in.chooseListen, in.chooseDatabase, in.chooseSlack, in.chooseCaller, in.chooseReceiver,
	} {
		if err := step(ctx); err != nil {
			return service.ConfigError{Err: err}
		}
	}
	return nil
}

func (in *installation) checkFlags(context.Context) error {
	if len(in.Operations) > 0 && in.OpenAPI == "" {
		return errors.New("--operations needs --openapi")
	}
	if !databaseName.MatchString(in.DatabaseName) {
		return errBadDatabaseName
	}
	if in.PublicURL != "" {
		return in.checkPublicURL()
	}
	return nil
}

// checkSettings parses the configuration that the answers so far would give. Its errors name no file, because none
// has been written.
func (in *installation) checkSettings() error {
	files, err := in.render()
	if err == nil {
		_, err = policy.ParseUnresolved(ConfigFile, []byte(files[ConfigFile]))
	}
	if problems, ok := errors.AsType[policy.Problems](err); ok {
		return errors.New(strings.TrimSuffix(problems[0].Message+"; "+problems[0].Hint, "; "))
	}
	return err
}

func (in *installation) path(name string) string { return filepath.Join(in.Dir, name) }

func (in *installation) lookup(name string) string { return pgadmin.LocateFiles(in.env[name], in.Dir) }

func (in *installation) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(in.Stdout, format, args...)
}

func (in *installation) chooseUpstream(ctx context.Context) error {
	err := in.questions.ask(ctx, "API to gate, as NAME=URL", &in.Upstream, func() (err error) {
		if in.API, err = parseUpstream(in.Upstream, in.Preset); err != nil {
			return err
		}
		if err := in.chooseAWSSigning(ctx); err != nil {
			return err
		}
		api := *in.API // the credentials and the address come later
		api.secrets = map[string]string{api.variables()[0]: "assumed"}
		draft := installation{Options: Options{Listen: "127.0.0.1:8080", DataDir: in.DataDir}, API: &api}
		return draft.checkSettings()
	})
	if err != nil {
		return err
	}
	if err := in.draftRules(); err != nil {
		return err
	}
	if err := in.questions.repeat(ctx, func() error { return in.chooseCredentials(ctx) }); err != nil {
		return err
	}
	if maps.Copy(in.env, in.API.secrets); len(in.API.secrets) == 0 {
		in.printf("%s is not set, so calls to %s carry no credentials.\n", in.API.variables()[0], in.API.Name)
	}
	return nil
}

func (in *installation) chooseCredentials(ctx context.Context) error {
	clear(in.API.secrets)
	for _, variable := range in.API.variables() {
		value, err := in.secret(ctx, "Its "+variable+" (empty for none)", variable)
		if err != nil {
			return err
		}
		in.API.setSecret(variable, value)
	}
	switch n := len(in.API.secrets); {
	case n == 0 && in.API.serviceNeedsAuth():
		return errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Without them, the configuration cannot say which AWS service this host is")
	case n > 0 && n < len(in.API.variables()):
		return errors.New("set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither")
	}
	return nil
}

// chooseListen also asks for the public address, if the service listens beyond this machine.
func (in *installation) chooseListen(ctx context.Context) error {
	return in.questions.ask(ctx, "Address to listen on", &in.Listen, func() error {
		if in.Listen = strings.TrimSuffix(strings.TrimPrefix(in.Listen, "http://"), "/"); !strings.Contains(in.Listen, ":") {
			in.Listen = "127.0.0.1:" + in.Listen
		}
		_, port, err := net.SplitHostPort(in.Listen)
		if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
			return errors.New("write the address to listen on as HOST:PORT, such as 127.0.0.1:8080")
		}
		if in.PublicURL == "" && !service.IsLoopbackURL("http://"+in.Listen) {
			if err := in.questions.ask(ctx, "Its public https address (empty to listen elsewhere)", &in.PublicURL, in.checkPublicURL); err != nil {
				return err
			}
			if in.PublicURL == "" {
				return errors.New("an address that is not local needs a public https address (--public-url)")
			}
		}
		draft := *in
		draft.Caller = "" // its own question checks it
		return draft.checkSettings()
	})
}

func (in *installation) checkPublicURL() error {
	if in.PublicURL == "" {
		return nil
	}
	in.PublicURL = strings.TrimRight(in.PublicURL, "/")
	if u, err := url.Parse(in.PublicURL); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery+u.Fragment != "" {
		return errors.New("write the public address (--public-url) as https://HOST, such as https://countersign.example.com")
	}
	return nil
}

// CallerName returns the name of the first caller.
func (in *installation) CallerName() string { return cmp.Or(in.Caller, in.API.Name+"-bot") }

// chooseCaller accepts the end of the input: scripts that pipe in the earlier answers keep working.
func (in *installation) chooseCaller(ctx context.Context) error {
	in.Caller = in.CallerName()
	err := in.questions.ask(ctx, "Name of the program that will call, as approvers will see it", &in.Caller, func() error {
		in.Caller = strings.Join(strings.Fields(in.Caller), "-")
		return in.checkSettings()
	})
	if errors.Is(err, errInputEnded) {
		return nil
	}
	return err
}

// manyRules is the number of drafted rules above which init suggests choosing operations.
const manyRules = 50

// draftRules drafts the rules for --openapi.
func (in *installation) draftRules() error {
	if in.OpenAPI == "" {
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
		check := func() error {
			if !awsName.MatchString(*part.value) {
				return fmt.Errorf("init needs the AWS %s of %s. Give it with %s, such as %[3]s %s", part.what, in.API.URL, part.flag, part.example)
			}
			return nil
		}
		if check() == nil {
			continue
		}
		if err := in.questions.ask(ctx, "Its AWS "+part.what+", such as "+part.example, part.value, check); err != nil {
			return err
		}
	}
	return nil
}

// secret returns a variable's value. It asks for it if the variable is not set, or if its value was not accepted.
func (in *installation) secret(ctx context.Context, question, variable string) (value string, err error) {
	switch value = strings.TrimSpace(in.Getenv(variable)); {
	case in.questions == nil:
	case value == "" || in.asked[variable]:
		value, err = in.questions.askSecret(ctx, question)
	default:
		in.printf("Using %s from the environment.\n", variable)
	}
	in.asked[variable] = true
	if strings.ContainsFunc(value, unicode.IsControl) {
		return "", fmt.Errorf("%s has a line break or a control character. Copy it again", variable)
	}
	return unwrap(value, variable), err
}

// unwrap removes what is often copied along with a secret: an assignment, a header's name, and quotes.
func unwrap(value, variable string) string {
	for _, prefix := range []string{"export ", variable + "=", "Authorization:", "Private-Token:", "X-Api-Key:"} {
		if len(value) > len(prefix) && strings.EqualFold(value[:len(prefix)], prefix) {
			value = strings.TrimSpace(value[len(prefix):])
		}
	}
	if n := len(value); n >= 2 && value[0] == value[n-1] && strings.ContainsAny(value[:1], `"'`) {
		return unwrap(value[1:n-1], variable)
	}
	return value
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
	in.printf("\nWrote %s, %s, %s and keys/ in %s.\nBack up keys/: the stored data cannot be read without it.\n", ConfigFile, envfile.Name, fixtureFile, in.Dir)
	return nil
}

// printOverrides warns of the shell's variables that override the env file. It ends with an empty line.
func (in *installation) printOverrides() {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(in.env)), "DATABASE_URL")))) {
		if set := strings.TrimSpace(in.Getenv(name)); set != "" && set != in.env[name] {
			in.printf("Warning: this shell sets %s, which overrides %s. Unset it before you start the service.\n", name, envfile.Name)
		}
	}
	in.printf("\n")
}

// printFirstCall says what to do once the service runs.
func (in *installation) printFirstCall() {
	if in.Receiver != nil {
		in.printReceiverSteps()
	} else {
		in.printf(`
Once the service runs, make a call that needs approval. Replace PATH with a path of the API:

  curl -X POST %s/proxy/%s/PATH -H "Authorization: Bearer $(cat %s)"

`, cmp.Or(in.PublicURL, "http://"+in.Listen), in.API.Name, callerKeyFile)
	}
	if in.Slack != nil {
		in.printf("Approve it in #%s.\n", in.Slack.ChannelName)
	} else {
		in.printf("List it with countersign tickets, and approve it with countersign approve ID.\n")
	}
	in.printf("Open the console with countersign login. Stop all calls with countersign halt --reason TEXT.\n")
	if in.API.preset == "kubernetes" {
		in.printKubernetesSteps()
	}
	if in.Slack != nil {
		in.printf("\nBefore the first call, prove the connection to Slack while the service runs:\n\n  countersign slack check --full\n")
		in.printf("\nSlack gives /approvals to the app that was installed last. If this is a second installation, rename its command under Slash Commands in the app's settings.\n")
	}
	in.printf("\n")
}

// printKubernetesSteps names the two settings that kubectl needs and that init cannot write.
func (in *installation) printKubernetesSteps() {
	in.printf(`
Before you use kubectl, edit %s:

  * Countersign must trust the cluster. Save the cluster's CA, and uncomment the upstream's line "ca":
      kubectl get configmap kube-root-ca.crt -o 'jsonpath={.data.ca\.crt}' >keys/cluster-ca.pem
  * kubectl sends its token only over https. Unless a proxy terminates TLS, set server.public_url to an https address, and add:
      server.tls: {cert: file:keys/tls.crt, key: file:keys/tls.key}
    For a certificate from a private CA, give kubectl that CA with --certificate-authority.
`, ConfigFile)
}
