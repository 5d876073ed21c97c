package preset

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// maxPushedRefs bounds the refs that are read from one push. A larger push gets the general title.
const maxPushedRefs = 1000

// refChange is what a push does to one ref. The request does not say whether an update is forced.
type refChange struct {
	// verb is "Delete", "Update" or "Create".
	verb, ref string
}

// describePush names the refs of a call to git-receive-pack. A push whose commands cannot all be read is only named as a push.
func describePush(repository string, body []byte) Operation {
	op := Operation{Name: "git.push", Reads: string(body) == "0000", Action: "Push to " + repository}
	changes := readRefChanges(body)
	if len(changes) == 0 {
		return op
	}
	op.Place = repository
	if len(changes) == 1 {
		noun, name := refName(changes[0].ref)
		op.Action, op.Object = changes[0].verb+" "+noun, Detail{Value: name, Field: "body"}
		return op
	}
	names := make(map[string][]string)
	for _, c := range changes {
		noun, name := refName(c.ref)
		names[c.verb] = append(names[c.verb], noun+" "+name)
	}
	var counts []string
	for _, verb := range []string{"Delete", "Update", "Create"} {
		if n := len(names[verb]); n > 0 {
			counts = append(counts, fmt.Sprintf("%s %d", strings.ToLower(verb), n))
			op.Details = append(op.Details, Detail{Label: verb, Value: strings.Join(names[verb], ", "), Field: "body"})
		}
	}
	op.Action = fmt.Sprintf("Change %d refs (%s)", len(changes), strings.Join(counts, ", "))
	return op
}

// PushedRefs says what a git push does to each ref, such as "Update branch main". It returns nil for another call, or if
// the push cannot be read.
func PushedRefs(call approvals.Call) (out []string) {
	if r := request.Read(call); r.MediaType() != "application/x-git-receive-pack-request" || r.Encoded() {
		return nil
	}
	for _, c := range readRefChanges(call.Body) {
		noun, name := refName(c.ref)
		out = append(out, c.verb+" "+noun+" "+name)
	}
	return out
}

// refName returns the kind of a ref and its short name.
func refName(ref string) (noun, name string) {
	if name, ok := strings.CutPrefix(ref, "refs/heads/"); ok {
		return "branch", name
	}
	if name, ok := strings.CutPrefix(ref, "refs/tags/"); ok {
		return "tag", name
	}
	return "ref", ref
}

// pushCommand matches the old id, the new id and the ref. The first command also lists the client's capabilities.
var pushCommand = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64}) ([0-9a-f]{40}|[0-9a-f]{64}) (refs/[^\x00-\x20\x7f]+)(?:\x00.*)?\n?$`)

// readRefChanges reads the pkt-lines before a push's pack (gitprotocol-pack). It returns nil if one is not understood.
func readRefChanges(body []byte) (changes []refChange) {
	understood := true
	flushed := eachPacket(body, func(line []byte) {
		if !understood || bytes.HasPrefix(line, []byte("shallow ")) { // a shallow clone lists its oldest commits
			return
		}
		m := pushCommand.FindStringSubmatch(string(line))
		switch {
		case m == nil, len(changes) == maxPushedRefs:
			understood = false
		case strings.Trim(m[2], "0") == "":
			changes = append(changes, refChange{"Delete", m[3]})
		case strings.Trim(m[1], "0") == "":
			changes = append(changes, refChange{"Create", m[3]})
		default:
			changes = append(changes, refChange{"Update", m[3]})
		}
	})
	if !flushed || !understood {
		return nil
	}
	return changes
}
