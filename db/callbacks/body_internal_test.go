package callbacks

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompressionKeepsTheExactBytes(t *testing.T) {
	t.Parallel()
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	receipt := encode(`{"alg":"EdDSA"}`) + "." + encode(`{"ticket_id":"tkt_1","path":"/ä"}`) + "." + encode("signature")
	for name, c := range map[string]struct{ body, receipt string }{
		"without a receipt":      {`{"type":"ticket.denied"}`, ""},
		"with a receipt":         {`{"receipt":"` + receipt + `"}`, receipt},
		"the result repeats it":  {`{"result":"` + receipt + `\u0000","receipt":"` + receipt + `"}`, receipt},
		"the body lacks it":      {`{}`, receipt},
		"it is not base64":       {`{"receipt":"a!.b!.c"}`, "a!.b!.c"},
		"larger than the window": {`{"result":"` + strings.Repeat("0123456789", 26_000) + `","receipt":"` + receipt + `"}`, receipt},
	} {
		body, err := decompress(compress([]byte(c.body), c.receipt))
		require.NoError(t, err, name)
		require.Equal(t, c.body, string(body), name)
	}
}

func TestDictionaryIsUnchanged(t *testing.T) {
	t.Parallel()
	sum := fmt.Sprintf("%x", sha256.Sum256(dictionary))
	require.Equal(t, "bbabc560e83a714a6b3b1342ab7fd4877b267399a14896accfed040b0089fda1", sum, "stored callbacks need it; add a second dictionary instead")
}
