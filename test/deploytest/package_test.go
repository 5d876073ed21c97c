//go:build deploy

package deploytest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// installation is the package in a guest.
type installation struct {
	*guest
	// database is "embedded" or "postgres", as in the marks of the manual.
	database string
	// shell has the variables and functions of the production guide.
	shell string
}

func TestPackage(t *testing.T) { //nolint:paralleltest // a guest needs two whole cores, and its ports are fixed
	for _, database := range []string{"postgres", "embedded"} { //nolint:paralleltest // likewise
		t.Run(database, func(t *testing.T) {
			in := install(t, database)
			if database == "postgres" {
				in.checkUnit(t)
				in.checkRefusals(t)
			}
			in.followGuides(t)
			in.cutPowerDuringCall(t)
			in.putSnapshotBack(t)
			require.Equal(t, map[string]int{"/first": 1, "/invoices": 1, "/hang": 1, "/open": 1, "/approved": 1, "/last": 1}, in.site.received())
		})
	}
}

// withoutSCRAM makes the embedded Postgres trust its logins. Under emulation, the SCRAM logins of one start can take
// longer than River waits for its first connection.
const withoutSCRAM = `cd /usr/lib/postgresql/15/bin
mv initdb initdb.real
printf '#!/bin/sh\nexec "$0.real" "$@" --auth trust\n' | install /dev/stdin initdb`

func install(t *testing.T, database string) *installation {
	t.Helper()
	s, variables := newSite(t), "SHOP_TOKEN=the-token-of-the-shop"
	s.run(t, `cp "$CHECKOUT"/out/release/*_amd64.deb files/`)
	if database == "postgres" {
		s.createPostgres(t)
		variables += " 'MIGRATE_DATABASE_URL=" + server + "/postgres?sslmode=verify-full&sslrootcert=ca.pem'"
	}
	in := &installation{guest: newGuest(t, s), database: database, shell: strings.Join(blocks(t, "production.md", "always", "package")[:2], "")}
	in.run(t, withoutSCRAM)
	answered := strings.Replace(blocks(t, "reference/install.md", "")[0], "countersign init", variables+" countersign init --upstream shop="+shopURL, 1)
	output := in.run(t, "cd /mnt\n"+answered+in.shell+`curl -fsS "$URL/readyz"
# The credential comes from a program, which runs inside the unit's sandbox.
printf '#!/bin/sh\nopenssl rand -hex 16\n' | install /dev/stdin /usr/local/bin/shop-token
sed -i 's|env:SHOP_TOKEN|exec:/usr/local/bin/shop-token|' countersign.yaml
grep shop-token countersign.yaml
systemctl reload countersign
submit first; approve first; ends first succeeded`)
	require.Contains(t, output, "\n  sudo systemctl enable --now countersign\n", "init's advice")
	return in
}

func (in *installation) checkUnit(t *testing.T) {
	t.Helper()
	in.run(t, in.shell+`systemd-analyze security --threshold 40 countersign | tail -n 1
systemctl restart countersign; systemctl reload countersign
curl -fsS "$URL/readyz"
test "$(systemctl show --value --property NRestarts countersign)" = 0

cp -p countersign.yaml good
echo 'unknown: key' >>countersign.yaml
fails systemctl reload countersign
curl -fsS "$URL/readyz"
fails systemctl restart countersign
stop
fails systemctl start countersign
stop
rm countersign.yaml
fails systemctl start countersign
mv good countersign.yaml`)
}

// checkRefusals makes the mistakes that would leave the service without its checkpoint file.
func (in *installation) checkRefusals(t *testing.T) {
	t.Helper()
	in.run(t, in.shell+`refused() {
  countersign serve --check 2>&1 | grep "warning: .*$1"
  fails systemctl start countersign
  stop
  await "$1" journalctl --unit countersign --lines 20
}
file=$(echo "$DATA"*/checkpoints.txt)
chown root "$file"
refused 'checkpoints.txt belongs to root'
chown countersign "$file"

install -d -o countersign /srv/unlisted
sed -i.good -e '/publish: {file/d' -e 's|^audit:|&\n  publish: {file: /srv/unlisted/checkpoints.txt}|' countersign.yaml
refused 'ReadWritePaths=/srv/unlisted'
mv countersign.yaml.good countersign.yaml

start
chmod a-w "$file"
submit unsigned
await 'calls could then be sent twice' countersign doctor --only incidents
chmod u+w "$file"
await 'nothing needs an operator' countersign doctor --only incidents`)
}

func (in *installation) followGuides(t *testing.T) {
	t.Helper()
	kinds := []string{"", "always", "package", "verifying", "stopping", "telling", "starting", "continuing", in.database}
	code := strings.Join(append(blocks(t, "production.md", kinds...), blocks(t, "recovery.md", kinds...)...), "")
	output := in.run(t, code+`test -z "$(find countersign.yaml countersign.env monday* "$DATA" "$DISK" ! -user countersign)"
await '"audit_log":"ok"' ready`)
	for _, text := range []string{"Calls are halted", "Restored", "the log continues as", "VERIFIED"} {
		require.Contains(t, output, text)
	}
	require.NotContains(t, output, "would not start")
	in.shell += "export URL=https://127.0.0.1:8080 CURL_CA_BUNDLE=keys/tls.crt\n"
}

func (in *installation) cutPowerDuringCall(t *testing.T) {
	t.Helper()
	in.run(t, in.shell+"submit hang; sync; approve hang")
	require.Eventually(t, func() bool { return in.site.received()["/hang"] > 0 }, patience, 100*time.Millisecond)
	in.cutPower()
	in.boot(t)
	in.run(t, in.shell+`await '^active' systemctl is-active countersign; ends hang outcome_unknown`)
}

// putSnapshotBack does not tell the service, so only the checkpoint file can reveal the snapshot.
func (in *installation) putSnapshotBack(t *testing.T) {
	t.Helper()
	withData := func(script string) {
		if in.database == "embedded" {
			in.run(t, in.shell+script)
		} else {
			in.site.run(t, stopPostgres+"DATA=postgres\n"+script+"\n"+startPostgres)
		}
	}
	in.run(t, in.shell+`countersign halt --reason snapshot; submit open; submit approved; approve approved; stop`)
	withData(`cp -a "$DATA" snapshot`)
	in.run(t, in.shell+`start; countersign resume --reason snapshot; approve open; ends open succeeded; ends approved succeeded; stop`)
	withData(`rm -r "$DATA"; mv snapshot "$DATA"`)
	in.run(t, in.shell+`start
ready | grep '"audit_log":"held"'
countersign resume --reason snapshot
approve open
ready | grep '"calls":"log_held"'
countersign cancel "$(cat open.id)" --key-file keys/operator.key
countersign audit continue --reason snapshot
ends approved outcome_unknown
submit last; approve last; ends last succeeded
countersign doctor --deep --only database`)
}
