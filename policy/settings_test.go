package policy_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/history"
	"countersign/policy"
)

var settingsKey = []byte("a key for fingerprints")

func TestSettingsHaveNoSecretAndAreCanonical(t *testing.T) {
	t.Parallel()
	_, text := complete(t)
	text = strings.NewReplacer("--for billing", "--for canary-argument", "issues.internal/mcp", "issues.internal/mcp?key=canary-query",
		"never by jobs", `never by jobs <&> \u2028`).Replace(text)
	c, err := policy.Parse("testdata/complete.yaml", []byte(text), getenv)
	require.NoError(t, err)
	settings := c.Settings(settingsKey)
	require.NotContains(t, string(settings), "canary")
	for name, value := range environment {
		require.NotContains(t, string(settings), value[:min(len(value), 20)], name)
	}
	require.NotContains(t, string(settings), otherHash[:8])
	canonical, err := audit.CanonicalJSON(json.RawMessage(settings))
	require.NoError(t, err)
	require.Equal(t, string(canonical), string(settings)) //nolint:testifylint // the bytes must be the same
	require.NotEqual(t, settings, c.Settings([]byte("another key")))

	again, err := policy.Parse("testdata/complete.yaml", []byte(text), getenv)
	require.NoError(t, err)
	require.Equal(t, settings, again.Settings(settingsKey))
}

// A new field must show in the history, unless it is listed here.
func TestE2EEachFieldOfTheConfigurationIsOneChange(t *testing.T) {
	t.Parallel()
	_, text := complete(t)
	c, err := policy.Parse("testdata/complete.yaml", []byte(strings.Replace(text, "continue: true", "action: allow", 1)), getenv) // so that it has its own times
	require.NoError(t, err)
	derived := []string{"Digest", "Origins", "Hidden", "Assurance", "Accounts"}
	perProcess := []string{"Server", "Database", "Encryption", "Audit", "Operations"}
	before, tried := c.Settings(settingsKey), 0
	var visit func(path string, v reflect.Value)
	visit = func(path string, v reflect.Value) {
		var other any
		switch v.Kind() { //nolint:exhaustive // the others are changed by the property test of package history
		case reflect.Pointer:
			if !v.IsNil() && !strings.Contains(v.Type().String(), "url.URL") {
				visit(path, v.Elem())
			}
		case reflect.Slice:
			for i := range min(v.Len(), 3) {
				visit(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
			}
		case reflect.Struct:
			for field, value := range v.Fields() {
				skipped := slices.Contains(derived, field.Name) || path == "" && slices.Contains(perProcess, field.Name)
				alwaysSet := strings.HasSuffix(path, ".DefaultCallback") && field.Name == "Default"
				if field.IsExported() && !skipped && !alwaysSet {
					visit(path+"."+field.Name, value)
				}
			}
		case reflect.String:
			other = v.String() + "x"
		case reflect.Bool:
			other = !v.Bool()
		case reflect.Int, reflect.Int64:
			other = v.Int() + 1
		}
		if other == nil {
			return
		}
		was := reflect.ValueOf(v.Interface())
		v.Set(reflect.ValueOf(other).Convert(v.Type()))
		changes, err := history.Compare(before, c.Settings(settingsKey))
		v.Set(was)
		require.NoError(t, err)
		require.NotEmpty(t, changes, path)
		if last := path[strings.LastIndex(path, ".")+1:]; !slices.Contains([]string{"Name", "Origin", "Header", "Label", "Issuer", "Timeout", "Continue"}, last) {
			require.Len(t, changes, 1, path) // the others rename an item, or have a setting that follows them
		}
		tried++
	}
	visit("", reflect.ValueOf(c).Elem())
	require.Greater(t, tried, 300)
}

func TestRevision(t *testing.T) {
	t.Parallel()
	plain := parse(t, nil)
	for written, want := range map[string]string{"4f2a9c1": "4f2a9c1", "0123456": "0123456", "1234e56": "1234e56", "1.10": "1.10", "env:BILLING_TENANT": "canary-tenant"} {
		c, err := policy.Parse("c.yaml", []byte("revision: "+written+"\n"+sections(nil)), getenv)
		require.NoError(t, err)
		require.Equal(t, want, c.Revision)
		require.Equal(t, plain.Digest, c.Digest, "a revision ends no approval, grant or run")
	}
	require.ErrorContains(t, problems(t, "revision: env:TWO_LINES\n"+sections(nil)), "revision must be one line")
	require.ErrorContains(t, problems(t, "revision: env:UNSET\n"+sections(nil)), "env:UNSET is not set")
	_, err := policy.ParseUnresolved("c.yaml", []byte("revision: file:missing\n"+sections(nil)))
	require.NoError(t, err, "policy test needs no revision")
}
