package setup

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
)

// databaseCAFile is init's copy of the database's CA. It is in the folder, so it reaches every machine that the keys do.
const databaseCAFile = keysDir + "/database-ca.pem"

// systemCAs are not copied, because their system keeps them up to date.
var systemCAs = []string{"system", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"}

// serviceURL returns the URL for the env file, and reads the CA that the administrator's connection has used.
func (d *database) serviceURL(getenv func(string) string) (string, error) {
	u := d.address(url.UserPassword(d.login+d.suffix, d.password))
	query := u.Query()
	if mode := getenv("PGSSLMODE"); mode != "" && !query.Has("sslmode") { // the service may not have this variable
		query.Set("sslmode", mode)
		u.RawQuery = encodeQuery(query)
	}
	path := cmp.Or(query.Get("sslrootcert"), getenv("PGSSLROOTCERT"))
	if path == "" || slices.Contains(systemCAs, path) {
		return u.String(), nil
	}
	text, err := os.ReadFile(path) //nolint:gosec // the operator names it, and the driver has read it
	if err != nil {
		return "", fmt.Errorf("read the database's CA: %w", err)
	}
	d.ca = string(text)
	query.Del("sslrootcert")
	u.RawQuery = strings.TrimPrefix(encodeQuery(query)+"&sslrootcert="+databaseCAFile, "&")
	return u.String(), nil
}
