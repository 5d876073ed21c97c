package request_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"countersign/internal/call/request"
)

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc) //nolint:gosec // far below the limit of an int
}

// numbered joins the texts that a format makes of 0, 1, 2 and so on, up to nearly the size that is parsed.
func numbered(format, separator string, most int) string {
	var b strings.Builder
	for i := 0; i < most && b.Len() < request.MaxParsed-200; i++ {
		fmt.Fprintf(&b, separator+format, i)
	}
	return b.String()[len(separator):]
}

func readAll(v request.Value) {
	for i := range v.Len() {
		readAll(v.Index(i))
	}
	names, _ := v.Names()
	for _, name := range names {
		readAll(v.Get(name))
	}
}

func TestE2EAReadingKeepsAtMost30TimesTheBody(t *testing.T) { //nolint:paralleltest // it measures the heap
	repeated := func(item string) string {
		return "[" + strings.Repeat(item+",", request.MaxParsed/(len(item)+1)-1) + "0]"
	}
	for name, c := range map[string][2]string{
		"zeros":          {jsonType, repeated("0")},
		"small objects":  {jsonType, repeated(`{"":0}`)},
		"nested lists":   {jsonType, repeated(strings.Repeat("[", 400) + strings.Repeat("]", 400))},
		"medium objects": {jsonType, repeated("{" + numbered(`"%X":0`, ",", 40) + "}")},
		"many names":     {jsonType, "{" + numbered(`"%X":0`, ",", 1<<20) + "}"},
		"nested names":   {formType, numbered("%X[][][][][][][][]="+strings.Repeat("v", 20), "&", 9999)},
		"semicolons":     {formType, numbered("%X[[[[[[[["+strings.Repeat("v", 20), ";", 9999)},
	} {
		call := post(c[0], "a=1", c[1])
		before := liveHeap()
		r := request.Read(call)
		readAll(r.Body())
		readAll(r.Form())
		readAll(r.Query())
		kept := liveHeap() - before
		runtime.KeepAlive(r)
		t.Logf("%s: %.1f times", name, float64(kept)/float64(len(c[1])))
		assert.Less(t, kept, 30*len(c[1]), name)
	}
}
