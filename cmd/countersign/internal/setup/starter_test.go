package setup

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/preset"
	"countersign/policy"
	"countersign/policy/configschema"
	"countersign/test/manual"
)

// chosen runs init's questions about the upstream. Without answers, it asks nothing.
func chosen(t *testing.T, o Options, answers string) (*installation, error) {
	t.Helper()
	o.Listen, o.DataDir, o.Stdout, o.Getenv = "127.0.0.1:8080", "data", io.Discard, func(string) string { return "set" }
	in := newInstallation(o)
	if answers != "" {
		in.questions = newPrompter(strings.NewReader(answers), io.Discard)
	}
	return in, in.chooseUpstream(t.Context())
}

func TestStarterPoliciesPassTheirOwnTests(t *testing.T) {
	t.Parallel()
	var all []Options
	for _, name := range preset.Names() {
		if name != "aws" {
			all = append(all, Options{Upstream: "api=https://api.internal", Preset: name})
		}
	}
	for _, service := range strings.Fields("s3 dynamodb ec2 sqs monitoring lambda secretsmanager ssm cognito-idp glue lightsail autoscaling storagegateway") {
		all = append(all, Options{Upstream: "api=https://" + service + ".eu-west-1.amazonaws.com"})
	}
	for _, o := range all {
		in, err := chosen(t, o, "")
		require.NoError(t, err)
		files, err := in.render()
		require.NoError(t, err)
		config, err := policy.ParseUnresolved(ConfigFile, []byte(files[ConfigFile]))
		require.NoError(t, err, files[ConfigFile])
		require.Empty(t, config.Warnings())
		require.NoError(t, manual.CheckSchema(t, files[ConfigFile]))
		require.Contains(t, files[ConfigFile], "# yaml-language-server: $schema=./"+configschema.FileName+"\n")
		require.Equal(t, configschema.JSON, files[configschema.FileName])
		upstream := config.Upstreams[0]
		require.Equal(t, in.Starter.Service == "s3", upstream.MaxBody == 16<<20)
		fixture, err := policy.ParseFixture(fixtureFile, []byte(files[fixtureFile]))
		require.NoError(t, err, files[fixtureFile])
		require.NotEmpty(t, fixture.Cases)
		for _, result := range fixture.Run(config) {
			require.Empty(t, result.Differences, "%s %s: %s", o.Preset, o.Upstream, result.Name)
		}
	}
}

func TestPastedTokensAreSentOnce(t *testing.T) {
	t.Parallel()
	for pasted, want := range map[string]string{
		"abc": "Bearer abc", "Bearer abc": "Bearer abc", `"Authorization: Bearer  abc"`: "Bearer abc", `export API_TOKEN='abc'`: "Bearer abc",
		"Basic YTpi": "Basic YTpi", "Token token=abc": "Token token=abc",
	} {
		in := newInstallation(Options{Upstream: "api=https://api.internal", DataDir: "data", Getenv: func(string) string { return pasted }})
		require.NoError(t, in.chooseUpstream(t.Context()))
		require.Equal(t, want, in.API.scheme+in.env["API_TOKEN"], pasted)
	}
}

func TestInitFindsTheAWSSigningNameOrAsks(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"bedrock-runtime.us-east-1.amazonaws.com":    "service: bedrock, region: us-east-1",
		"email.eu-west-1.amazonaws.com":              "service: ses, region: eu-west-1",
		"api.ecr.cn-north-1.amazonaws.com.cn":        "service: ecr, region: cn-north-1",
		"streams.dynamodb.eu-west-1.amazonaws.com":   "service: dynamodb, region: eu-west-1",
		"kms-fips.us-gov-west-1.amazonaws.com":       "service: kms, region: us-gov-west-1",
		"a.b.s3.dualstack.eu-west-1.amazonaws.com":   "service: s3, region: eu-west-1",
		"iam.amazonaws.com":                          "service: iam, region: us-east-1",
		"a1.execute-api.eu-west-1.amazonaws.com":     "preset: generic",
		"balancer-1.eu-west-1.elb.amazonaws.com":     "preset: generic",
		"dynamodb.eu-west-1.amazonaws.com.acme.test": "preset: generic",
	} {
		in, err := chosen(t, Options{Upstream: "api=https://" + host}, "")
		require.NoError(t, err, host)
		require.Contains(t, in.API.YAML(), want)
	}
	unknown := Options{Upstream: "api=https://new-service.eu-west-1.amazonaws.com"}
	_, err := chosen(t, unknown, "")
	require.ErrorContains(t, err, "--aws-service")
	in, err := chosen(t, unknown, "\nnew\n\n")
	require.NoError(t, err)
	require.Contains(t, in.API.YAML(), "service: new, region: eu-west-1")
	in, err = chosen(t, Options{Upstream: "api=http://127.0.0.1:9", Preset: "aws", AWSService: "s3", AWSRegion: "us-east-1"}, "")
	require.NoError(t, err)
	require.Contains(t, in.API.YAML(), "service: s3, region: us-east-1")
	in.Getenv = func(string) string { return "" }
	require.ErrorContains(t, in.chooseUpstream(t.Context()), "set AWS_ACCESS_KEY_ID")
}
