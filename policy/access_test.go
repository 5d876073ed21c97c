package policy_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestOnlyConcernedPeopleSeeATicket(t *testing.T) {
	t.Parallel()
	c := parse(t, nil)
	asks := []approvals.Stage{{Need: []approvals.ApproverSet{{From: []string{"bo"}}}}}
	for name, row := range map[string]struct {
		ticket               approvals.Ticket
		sees, own, requester string
	}{
		"nobody's":         {},
		"an owner's":       {approvals.Ticket{Caller: "bot"}, "ana", "ana", "ana"},
		"by name":          {approvals.Ticket{OnBehalfOf: "BO"}, "bo", "bo", "bo"},
		"by address":       {approvals.Ticket{OnBehalfOf: "bo@example.com"}, "bo", "bo", "bo"},
		"by Slack id":      {approvals.Ticket{OnBehalfOf: "U0BO"}, "bo", "bo", "bo"},
		"a former owner's": {approvals.Ticket{Plan: approvals.Plan{Excluded: []string{"bo", ""}}}, "", "", "bo"},
		"decided":          {approvals.Ticket{Decisions: []approvals.Decision{{Person: "bo"}, {}}}, "bo", "", ""},
		"on the roster":    {approvals.Ticket{Plan: approvals.Plan{Roster: map[string][]string{"security": {"bo"}}}}, "bo", "", ""},
		"a delegate":       {approvals.Ticket{Plan: approvals.Plan{Delegates: map[string]string{"gone": "bo"}}}, "bo", "", ""},
		"asked":            {approvals.Ticket{Plan: approvals.Plan{Stages: asks}}, "bo", "", ""},
	} {
		for _, who := range []string{"ana", "bo", "chen", ""} {
			require.Equal(t, who != "" && who == row.sees, c.Sees(who, row.ticket), "%s: %q sees it", name, who)
			require.Equal(t, who != "" && who == row.own, c.Own(who, row.ticket), "%s: %q owns it", name, who)
			require.Equal(t, who != "" && who == row.requester, c.Requester(who, row.ticket), "%s: %q asked for it", name, who)
		}
	}
}

func TestOperatorsAndAuditorsSeeEveryTicket(t *testing.T) {
	t.Parallel()
	c := parse(t, map[string]string{"operators": "operators: [ana]\n", "auditors": "auditors: [bo]\n"})
	for who, want := range map[string]policy.Roles{"ana": {Operator: true}, "bo": {Auditor: true}, "chen": {}} {
		require.Equal(t, want, c.Roles(who))
		require.Equal(t, want, want.And(policy.Roles{}))
		require.Equal(t, who != "chen", want.Oversee(), who)
		require.Equal(t, who != "chen", c.Sees(who, approvals.Ticket{}), who)
	}
}

func TestAClaimGivesTheRolesThatItsOwnIssuerIsTrustedWith(t *testing.T) {
	t.Parallel()
	c, _ := complete(t)
	for _, row := range []struct {
		claim   any
		telling []string
		roles   policy.Roles
	}{
		{nil, nil, policy.Roles{}},
		{"Audit", nil, policy.Roles{}},
		{"audit", []string{"audit"}, policy.Roles{Auditor: true}},
		{[]any{7.0, "staff", "platform-oncall", "platform-oncall"}, []string{"platform-oncall"}, policy.Roles{Operator: true}},
	} {
		roles, claims := c.LoginRoles("https://login.example.com"), map[string]any{"groups": row.claim}
		require.Equal(t, row.telling, roles.Telling(claims))
		require.Equal(t, row.roles, roles.Of(row.telling))
		for _, other := range []string{vendor, "https://unknown.example"} {
			require.Empty(t, c.LoginRoles(other).Telling(claims))
			require.Zero(t, c.LoginRoles(other).Of(row.telling))
		}
	}
}

func TestKeysAreListedByHolderAndTheBeginningOfTheirHash(t *testing.T) {
	t.Parallel()
	c, _ := complete(t)
	require.Equal(t, []string{
		"caller ana-laptop 7f3c9a1e", "caller cleanup-job/ci-2026 60303ae2", "caller cleanup-job/dashboard 486ea462", "caller cleanup-job/probe 2c26b46b",
		"caller payroll-bot 9f86d081", "person bo fcde2b2e", "person fay/laptop baa5a096",
	}, c.KeyNames())
	require.Equal(t, []string{"submit", "read", "cancel", "answer", "callbacks"}, policy.Scopes())
}

func TestKeyOver256BytesIsRejected(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]bool{256: true, 257: false} {
		c := parse(t, map[string]string{"callers": "callers: [{name: bot, upstreams: [billing], key_sha256: " + hashOf(letters(n)) + "}]\n"})
		_, _, ok := c.CallerByKey(letters(n), noon)
		require.Equal(t, want, ok, n)
	}
}

func TestEveryCertificateOfOursSaysWhenItEnds(t *testing.T) {
	t.Parallel()
	c, _ := complete(t)
	end := noon.AddDate(10, 0, 0)
	require.Equal(t, map[string]time.Time{"upstream billing": end, "server.tls": end, "https://hooks.example.com:443": end}, c.CertificatesEnd())
	c, err := policy.LoadUnresolved("testdata/complete.yaml")
	require.NoError(t, err)
	require.Empty(t, c.CertificatesEnd(), "of those that were not read")
}

func TestHashesAreReadWithoutAnySecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path, hash := filepath.Join(dir, "config.yaml"), filepath.Join(dir, "hash")
	write(t, hash, keyHash)
	write(t, path, sections(map[string]string{
		"callers":    "callers: [{name: bot, upstreams: [billing], key_sha256: file:hash}]\n",
		"people":     people("{name: dee, keys: [{name: k, sha256: env:UNSET}]}"),
		"encryption": "encryption: {keyset: file:keyset}\n",
	}))
	c, unread, err := policy.LoadHashes(path, getenv)
	require.NoError(t, err)
	require.Equal(t, []string{"env:UNSET"}, unread)
	require.Contains(t, c.KeyNames(), "caller bot 9f86d081")
	require.Equal(t, []string{hash}, policy.SecretFiles(path))
	_, _, err = policy.LoadHashes(filepath.Join(dir, "none"), getenv)
	require.Error(t, err)
}

func TestAppIDIsNotRequiredBeforeTheAppExists(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "config.yaml")
	write(t, path, sections(map[string]string{"slack": "slack: {bot_token: env:A, signing_secrets: [env:B]}\n"}))
	_, err := policy.LoadBeforeApp(path)
	require.NoError(t, err)
	_, err = policy.LoadUnresolved(path)
	require.ErrorContains(t, err, `slack needs the field "app_id"`)
}

func TestASlackAccountIsKnownOnlyUnderItsOwnID(t *testing.T) {
	t.Parallel()
	c := parse(t, nil).With(policy.Facts{Users: map[string]policy.SlackUser{"U0ANA": {ID: "U0ANA"}, "U0BO": {ID: "U0ANA"}, "": {}}})
	for _, id := range []string{"U0ANA", "U0BO", "U0CHEN", ""} {
		_, ok := c.SlackUser(id)
		require.Equal(t, id == "U0ANA", ok, id)
	}
}

func TestTheSecretsOfAConfigurationAreThoseThatAreSet(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{getenv("DATABASE_URL")}, parse(t, map[string]string{"database": "database: {url: env:DATABASE_URL}\n"}).Secrets())
}
