//go:build packages

package sdktest_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// BenchmarkPackages compares an allowed call with the same requests by fetch or httpx. The upstream returns the body.
func BenchmarkPackages(b *testing.B) {
	g := newPackageGate(b, "")
	for _, size := range []struct {
		name         string
		bytes, calls int
	}{{"small", 100, 400}, {"1MiB", 1 << 20, 40}} {
		var lines []string
		for length := 0; length < size.bytes; length += len(lines[len(lines)-1]) + 1 {
			lines = append(lines, fmt.Sprintf(`{"sku":"item-%d","quantity":%d,"note":"a line of an order"}`, len(lines), len(lines)%7))
		}
		require.NoError(b, os.WriteFile(installed("body.json"), []byte(`{"lines":[`+strings.Join(lines, ",")+`]}`), 0o600))
		for _, d := range []driver{{"TypeScript", []string{"node", "bench.mjs"}}, {"Python", []string{python(), "bench.py"}}} {
			b.Run(d.name+"/"+size.name, func(b *testing.B) {
				out, err := installedProgram(b.Context(), g.url, g.key, append(d.command, "body.json", fmt.Sprint(size.calls))...).CombinedOutput()
				require.NoError(b, err, "%s", out)
				var byPackage, plain float64
				_, err = fmt.Sscan(string(out), &byPackage, &plain)
				require.NoError(b, err, "%s", out)
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(byPackage, "package-ms")
				b.ReportMetric(plain, "plain-ms")
				b.ReportMetric(byPackage/plain, "ratio")
			})
		}
	}
}
