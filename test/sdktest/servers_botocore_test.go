//go:build servers

package sdktest_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/preset"
	"countersign/internal/call/request"
	"countersign/policy"
)

// botocoreModel is the part of a service-2.json that says which members a call has.
type botocoreModel struct {
	Metadata   struct{ SigningName, EndpointPrefix, Protocol string }
	Operations map[string]struct{ Input, Output shapeRef }
	Shapes     map[string]struct {
		Type          string
		Sensitive     bool
		Enum          []string
		Members       map[string]shapeRef
		Member, Value shapeRef
	}
}

type shapeRef struct{ Shape, Location, LocationName string }

// member is a text or a blob in a request or a response. In its path, "[]" is an item of a list and "{}" a value of a map.
type member struct {
	path []string
	name string
	// top is the member of the request that holds it.
	top shapeRef
	// sensitive is set if the model says so of its shape. In a sensitive structure, insideSensitive is set instead.
	sensitive, insideSensitive bool
}

// members visits the members of a shape. It enters a shape once on each path.
func (m *botocoreModel) members(name string, at member, parents []string, visit func(member)) {
	shape := m.Shapes[name]
	if slices.Contains(parents, name) || len(parents) > 8 {
		return
	}
	parents = append(parents, name)
	below := func(step string) member {
		next := at
		next.path = append(slices.Clip(at.path), step)
		return next
	}
	at.sensitive = at.sensitive || shape.Sensitive
	switch shape.Type {
	case "structure":
		at.insideSensitive, at.sensitive = at.insideSensitive || at.sensitive, false
		for key, ref := range shape.Members {
			next := below(key)
			next.name, next.top = key, cmp.Or(at.top, ref)
			m.members(ref.Shape, next, parents, visit)
		}
	case "list":
		m.members(shape.Member.Shape, below("[]"), parents, visit)
	case "map":
		m.members(shape.Value.Shape, below("{}"), parents, visit)
	case "string", "blob":
		if shape.Enum == nil {
			visit(at)
		}
	}
}

var (
	// suspicious is deliberately wider than the preset's list of names, and shares no code with it.
	suspicious = regexp.MustCompile(`(?i)password|passphrase|secret|credential|token$|(private|api|shared|auth).?key|plaintext|userdata|seed`)
	// credential matches the names that are secret in any service, if the model marks them as sensitive.
	credential = regexp.MustCompile(`(?i)(password|passphrase|secret|credentials|(private|api|shared|secret|secretaccess)key|(access|refresh|auth|session)token)$`)
	// reference matches the names of what only points to a secret, or to a page or a request.
	reference = regexp.MustCompile(`(?i)(arns?|ids?|idlist|names?|type|status|alias|description|(next\w*|client\w*|pagination|continuation|idempotency|sequence)token)$`)
	// awsKey matches a part of AWS credentials.
	awsKey = regexp.MustCompile(`(?i)^(secretaccesskey|sessiontoken)$`)
)

// notSecret lists, by service, the suspicious or sensitive members that hold no credential.
var notSecret = map[string]string{
	"acm":            "Contacts",
	"autoscaling":    "LifecycleActionToken",
	"cloudformation": "RegistrationToken",
	"ec2":            "KeyValue PreSharedKeyStorage PurchaseToken",
	"kms":            "GrantToken ImportToken",
	"s3":             "SSEKMSEncryptionContext",
	"secretsmanager": "SecretVersionsToStages",
	"sns":            "CustomUserData PhoneNumber phoneNumber phoneNumbers",
	"ssm":            "IPAddress IpAddress OwnerInformation",
}

// shownOnPurpose lists the members of requests that say what a call will run or sign. Approvers must see them, although
// a user can put a secret there.
var shownOnPurpose = map[string]string{
	"autoscaling": "UserData",
	"ec2":         "UserData LaunchTemplateSpecificationUserData Value UefiData UploadPolicy Url",
	"kms":         "Message",
	"ssm":         "Configuration Input Parameters Payload Values",
}

// holdsARN lists the members of responses that are named like a secret but hold the ARN of one.
var holdsARN = map[string]string{"ec2": "SqlServerCredentials"}

func listed(list map[string]string, service string, x member) bool {
	return slices.Contains(strings.Fields(list[service]), x.name)
}

func (x member) maySecret(service string) bool {
	return (x.sensitive || suspicious.MatchString(x.name)) && !reference.MatchString(x.name) && !listed(notSecret, service, x)
}

const canary = "canary-value"

// call returns a request for an operation in which one member has the value canary.
func (m *botocoreModel) call(operation string, x member) approvals.Call {
	call := approvals.Call{Upstream: "aws", Method: "POST", Path: "/"}
	header := func(name, value string) {
		call.Headers = append(call.Headers, approvals.Header{Name: name, Value: value})
	}
	var value any = canary
	for _, step := range slices.Backward(x.path) {
		if step == "[]" {
			value = []any{value}
		} else {
			value = map[string]any{strings.Replace(step, "{}", "key", 1): value}
		}
	}
	switch protocol := m.Metadata.Protocol; {
	case x.top.Location == "header":
		header(x.top.LocationName, canary)
	case x.top.Location == "querystring":
		call.Query = url.QueryEscape(x.top.LocationName) + "=" + canary
	case protocol == "query", protocol == "ec2":
		header("Content-Type", "application/x-www-form-urlencoded")
		name := strings.NewReplacer("[]", "member.1", "{}", "entry.1.value").Replace(strings.Join(x.path, "."))
		call.Body = fmt.Appendf(nil, "Action=%s&%s=%s", operation, name, canary)
	case protocol == "rest-xml":
		header("Content-Type", "application/xml")
		call.Body = fmt.Appendf(nil, "<%[1]s>%[2]s</%[1]s>", x.name, canary)
	default:
		header("Content-Type", "application/x-amz-json-1.1")
		header("X-Amz-Target", "Service."+operation)
		call.Body, _ = json.Marshal(value)
	}
	return call
}

func starterPolicy(t *testing.T, service string) *policy.Config {
	t.Helper()
	text := fmt.Sprintf(`
people: [{name: bo, email: bo@example.com}]
callers: [{name: bot, key_sha256: %s, upstreams: [aws]}]
upstreams:
  - {name: aws, preset: aws, base_url: "https://aws.internal", auth: {aws: {region: eu-west-1, service: %s, access_key_id: A, secret_access_key: env:KEY}}}
rules:
%s`, strings.Repeat("ab", 32), service, preset.Starter{Preset: "aws", Service: service, Upstream: "aws", Stages: stages}.Rules())
	c, err := policy.Parse("starter.yaml", []byte(text), func(string) string { return "a-secret-access-key" })
	require.NoError(t, err)
	return c
}

// TestBotocoreModelsServer checks init's rules against the models that come with the AWS CLI. A new sensitive member fails
// the test until it is hidden, its operation asks, or it is in one of the lists above.
func TestBotocoreModelsServer(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../bin/servers/lib/python3.??/site-packages/awscli/botocore/data/*/*/service-2.json")
	require.NoError(t, err)
	require.Greater(t, len(files), 300, "run scripts/ensure-servers first")
	var n botocoreCounts
	for _, file := range files {
		raw, err := os.ReadFile(file) //nolint:gosec // a file of the AWS CLI
		require.NoError(t, err)
		var m botocoreModel
		require.NoError(t, json.Unmarshal(raw, &m), file)
		service := strings.ToLower(cmp.Or(m.Metadata.SigningName, m.Metadata.EndpointPrefix))
		rules := preset.Starter{Preset: "aws", Service: service}.Rules()
		// Other APIs share the signing name of a checked one, on hosts of their own.
		isREST := strings.HasPrefix(m.Metadata.Protocol, "rest-")
		checked := strings.Contains(rules, "action: allow") && (!isREST || strings.Contains(file, "/data/s3/"))
		n.checkRequests(t, &m, service, checked)
		if checked || !isREST {
			n.checkResponses(t, &m, service, checked)
		}
	}
	t.Logf("%d models; %d allowed operations return no secret; %d secret members of requests are hidden", len(files), n.allowed, n.hidden)
	require.Greater(t, n.allowed, 500)
	require.Greater(t, n.hidden, 300)
}

type botocoreCounts struct{ allowed, hidden int }

// checkRequests fails if a card would show a secret member of a request.
func (n *botocoreCounts) checkRequests(t *testing.T, m *botocoreModel, service string, checked bool) {
	t.Helper()
	for _, operation := range slices.Sorted(maps.Keys(m.Operations)) {
		m.members(m.Operations[operation].Input.Shape, member{}, nil, func(x member) {
			secret := (x.sensitive || x.insideSensitive) && credential.MatchString(x.name)
			if checked {
				secret = x.maySecret(service) && !listed(shownOnPurpose, service, x)
			}
			if !secret {
				return
			}
			call := m.call(operation, x)
			op := preset.API{Preset: "aws", Service: service}.Describe(call, []string{""}, request.Read(call))
			shown, complete := display.NewRedaction(op.Redact).Call(call)
			leaks := strings.Contains(fmt.Sprint(shown.Query, shown.Headers, string(shown.Body)), canary)
			assert.False(t, leaks || !complete, "the card of %s:%s shows %v", service, operation, x.path)
			n.hidden++
		})
	}
}

// checkResponses fails if init's rules allow an operation that returns a secret, or if one that returns AWS credentials
// is a read in any service.
func (n *botocoreCounts) checkResponses(t *testing.T, m *botocoreModel, service string, checked bool) {
	t.Helper()
	config := starterPolicy(t, service)
	bot, _ := config.Caller("bot")
	for _, operation := range slices.Sorted(maps.Keys(m.Operations)) {
		call := m.call(operation, member{path: []string{"Example"}})
		allowed := config.Plan(bot, "", call, time.Unix(0, 0)).Action == approvals.ActionAllow
		if service == "s3" { // a call names its operation by path and query, so this takes every read that the preset knows
			names, _ := preset.API{Preset: "aws", Service: service}.Vocabulary()
			allowed = slices.Contains(names, "s3:"+operation) && allowedInS3.MatchString(operation)
		}
		assert.False(t, allowed && !checked, "%s:%s is allowed but not checked", service, operation)
		if allowed {
			n.allowed++
		}
		reads := config.Reads(call)
		if !allowed && !reads {
			continue
		}
		m.members(m.Operations[operation].Output.Shape, member{}, nil, func(x member) {
			secret := x.maySecret(service) && !listed(holdsARN, service, x)
			assert.False(t, allowed && secret, "%s:%s is allowed, and returns %v", service, operation, x.path)
			// Lightsail returns a bucket's key only when it is created.
			assert.False(t, awsKey.MatchString(x.name) && operation != "GetBucketAccessKeys", "%s:%s is a read, and returns %v", service, operation, x.path)
		})
	}
}

var allowedInS3 = regexp.MustCompile(`^(Get|Head|List|UploadPart$|(Create|Abort)MultipartUpload$)`)
