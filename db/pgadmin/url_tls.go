package pgadmin

import (
	"cmp"
	"maps"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jackc/pgservicefile"
	"github.com/jackc/pgx/v5/pgconn"
)

// VerifyByDefault gives each host on another machine the mode verify-full, unless sslmode is set. The driver's default
// accepts any certificate, and plain text too. config is the parsed form of text.
func VerifyByDefault(config *pgconn.Config, text string) {
	if URLSettings(text)["sslmode"] != "" {
		return
	}
	var kept []*pgconn.FallbackConfig
	for _, attempt := range Attempts(config) {
		switch {
		case isLocal(attempt.Host):
		case attempt.TLSConfig == nil:
			continue
		default:
			attempt.TLSConfig.InsecureSkipVerify, attempt.TLSConfig.ServerName = false, attempt.Host
		}
		kept = append(kept, attempt)
	}
	config.Fallbacks = kept[1:] // the default tries TLS first, so the first attempt stays
}

// Attempts lists the ways in which the driver tries to connect. It can list a host with TLS and without.
func Attempts(config *pgconn.Config) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
}

func isLocal(host string) bool {
	network, _ := pgconn.NetworkAddress(host, 0)
	address, _ := netip.ParseAddr(host) // a name is not a loopback address
	return network == "unix" || strings.EqualFold(host, "localhost") || address.IsLoopback()
}

var (
	// urlQuery finds the query of a URL. The password before it can have a question mark.
	urlQuery = regexp.MustCompile(`(?s)^postgres(?:ql)?://(?:[^@/]*@)?[^?]*\??(.*)`)
	setting  = regexp.MustCompile(`(?s)([\w.]+)\s*=\s*(?:'((?:\\.|[^'])*)'|((?:\\.|\S)*))`)
	escaped  = regexp.MustCompile(`(?s)\\(.)`)
)

// URLSettings returns the settings that the driver reads but does not expose. A connection string overrides its service
// file, which overrides PGSSLMODE.
func URLSettings(text string) map[string]string {
	own := writtenSettings(text)
	all := map[string]string{"sslmode": os.Getenv("PGSSLMODE")}
	if name := cmp.Or(own["service"], os.Getenv("PGSERVICE")); name != "" {
		home, _ := os.UserHomeDir()
		path := cmp.Or(own["servicefile"], os.Getenv("PGSERVICEFILE"), filepath.Join(home, ".pg_service.conf"))
		if file, err := pgservicefile.ReadServicefile(path); err == nil { // the driver reports an error
			if service, err := file.GetService(name); err == nil {
				maps.Copy(all, service.Settings)
			}
		}
	}
	maps.Copy(all, own)
	return all
}

// writtenSettings returns the key=value settings of a text, or the query of a URL.
func writtenSettings(text string) map[string]string {
	found := make(map[string]string)
	query := urlQuery.FindStringSubmatch(text)
	if query == nil {
		for _, m := range setting.FindAllStringSubmatch(text, -1) {
			found[m[1]] = escaped.ReplaceAllString(m[2]+m[3], "$1")
		}
		return found
	}
	for pair := range strings.SplitSeq(query[1], "&") {
		plain, _ := url.PathUnescape(pair) // the driver reports an error
		if plain == "ssl=true" {
			plain = "sslmode=require"
		}
		name, value, _ := strings.Cut(plain, "=")
		found[name] = value
	}
	return found
}
