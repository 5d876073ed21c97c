package preset

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// The side bands of a response (gitprotocol-pack). The band for messages has the output of hooks, which proves nothing.
const (
	bandReport   = 1
	bandMessages = 2
	bandFatal    = 3
)

// maxUnpackedCommands bounds what is read of a compressed push, in bytes.
const maxUnpackedCommands = 1 << 20

// isPush reports whether a call is a push of git's smart HTTP protocol, whatever the preset is.
func (a API) isPush(call approvals.Call, path []string) bool {
	if len(path) == 0 { // base_url may be the endpoint
		path = a.basePath()
	}
	toService := len(path) > 0 && path[len(path)-1] == "git-receive-pack"
	return toService && call.Method == http.MethodPost && request.Read(call).MediaType() == "application/x-git-receive-pack-request"
}

// pushFailure is [API.MutationFailure] for a push.
func pushFailure(call approvals.Call, r approvals.Result) (failure string, inconclusive bool) {
	refs, wantsReport := readPushRequest(call.Body)
	if !wantsReport {
		return "", false
	}
	report := readPushReport(r.Body)
	unreported := slices.ContainsFunc(refs, func(ref string) bool { return !report.refs[ref] })
	switch {
	case report.packRefused && !report.accepted:
		return "the git server refused the pack of the push", false
	case !report.complete, unreported:
		return "the git server's report on the push is missing or incomplete", true
	case !report.accepted:
		return "the git server rejected the push", false
	case report.rejected, report.packRefused:
		return "the git server rejected a part of the push", true
	}
	return "", false
}

// readPushRequest returns the refs of a push, and whether it asks for a report. One that cannot be read counts as asking.
func readPushRequest(body []byte) (refs []string, wantsReport bool) {
	if packed, err := gzip.NewReader(bytes.NewReader(body)); err == nil { // JGit compresses a small push
		body, _ = io.ReadAll(io.LimitReader(packed, maxUnpackedCommands)) // after an error, the flush packet is missing
	}
	flushed := eachPacket(body, func(line []byte) {
		if _, capabilities, _ := bytes.Cut(line, []byte{0}); bytes.Contains(capabilities, []byte("report-status")) {
			wantsReport = true
		}
		if m := pushCommand.FindSubmatch(line); m != nil {
			refs = append(refs, string(m[3]))
		}
	})
	return refs, wantsReport || !flushed
}

// pushReport is a server's "Report Status".
type pushReport struct {
	// refs are those with a status. accepted and rejected say which statuses occur.
	refs               map[string]bool
	accepted, rejected bool
	packRefused        bool
	complete           bool
}

func readPushReport(body []byte) pushReport {
	body, fatal := reportBand(body)
	r := pushReport{refs: make(map[string]bool)}
	unpacked := false
	flushed := eachPacket(body, func(line []byte) {
		status, rest, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), " ")
		ref, _, _ := strings.Cut(rest, " ")
		switch status {
		case "unpack":
			unpacked = true
			r.packRefused = rest != "ok"
		case "ok":
			r.refs[ref], r.accepted = true, true
		case "ng":
			r.refs[ref], r.rejected = true, true
		}
	})
	r.complete = flushed && unpacked && len(r.refs) > 0 && !fatal
	return r
}

// reportBand returns the report in a response with or without side bands, and whether the server sent a fatal error.
func reportBand(body []byte) (report []byte, fatal bool) {
	const firstBand = len("0000")
	if len(body) <= firstBand || body[firstBand] > bandFatal {
		return body, false
	}
	eachPacket(body, func(line []byte) {
		switch {
		case len(line) == 0, line[0] == bandMessages:
		case line[0] == bandReport:
			report = append(report, line[1:]...)
		default:
			fatal = true
		}
	})
	return report, fatal
}
