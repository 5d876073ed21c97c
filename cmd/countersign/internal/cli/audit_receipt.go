package cli

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"countersign/audit"
	"countersign/cmd/countersign/internal/term"
)

type auditReceiptCmd struct {
	Key  string `help:"The public checkpoint key or an event public key, or a file that contains it." required:"" placeholder:"KEY" file:""`
	JSON bool   `help:"Print the receipt as one JSON object."`
	File string `arg:"" help:"File with the receipt from a callback, the API or a header; - for standard input."`
}

// Help is shown below the flags.
func (auditReceiptCmd) Help() string {
	return `Checks offline that a receipt is signed by a key that the log's key has certified. If the receipt
has an inclusion proof, also checks that its event is in the log. Prints who approved which call.

Exit codes: 0 verified, 2 wrong usage, 9 verification failed.`
}

// Run verifies a receipt.
func (c auditReceiptCmd) Run(env environment) error {
	key, err := readPublicKey(env, c.Key)
	if err != nil {
		return usageError{err}
	}
	r, err := readReceipt(env, c.File, key)
	switch {
	case errors.Is(err, audit.ErrReceipt):
		return codedError{escapedError{err}, exitTampered}
	case err != nil:
		return usageError{err}
	case c.JSON:
		return encodeJSON(env, struct {
			audit.Receipt
			SignedBy string            `json:"signed_by"`
			Proven   *audit.Checkpoint `json:"proven"`
		}{r, r.SignedBy, r.Proven})
	}
	_, err = io.WriteString(env.stdout, formatReceipt(stdoutStyle(env), r))
	return err
}

func readReceipt(env environment, name string, key audit.PublicKey) (audit.Receipt, error) {
	text, err := readUpTo(env, name, maxReceiptFile)
	if err != nil {
		return audit.Receipt{}, err
	}
	return audit.VerifyReceipt([]byte(text), key)
}

// maxReceiptFile bounds a receipt, in bytes.
const maxReceiptFile = 1 << 20

// formatReceipt formats a verified receipt as text.
func formatReceipt(p term.Style, r audit.Receipt) string {
	call := r.Call.Method + " to " + r.Call.Upstream
	if r.Call.Upstream == "" {
		call = "run " + r.Rule
	}
	rows := [][]string{
		{"Ticket", fmt.Sprintf("%s, event %d: %s", term.Line(r.TicketID), r.Sequence, term.Line(string(r.Event)))},
		{"At", formatUTC(r.At)},
		{"Call", term.Line(fmt.Sprintf("%s, target SHA-256 %s", call, cmp.Or(r.Call.TargetSHA256, "left out")))},
		{"Body", "SHA-256 " + term.Line(cmp.Or(r.Call.BodySHA256, "left out"))},
		{"By", term.Line(r.Caller)},
		{"Rule", term.Line(fmt.Sprintf("%s (%s)", cmp.Or(r.Rule, "none"), r.Action))},
	}
	for _, d := range r.Decisions {
		rows = append(rows, []string{"Decision", term.Line(fmt.Sprintf("%s: %s at stage %d, by %s, %s", receiptApprover(d), d.Verdict, d.Stage, d.Method, formatUTC(d.At))) + lapseMark(d.LapsedAt.IsZero())})
	}
	rows = append(rows, receiptGrantRows(r.Grant)...)
	if r.Result != nil && r.Result.ExitStatus != nil {
		rows = append(rows, []string{"Result", term.Line(fmt.Sprintf("%s, exit status %d as the caller reported it", r.Result.State, *r.Result.ExitStatus))})
	} else if r.Result != nil {
		rows = append(rows, []string{"Result", term.Line(fmt.Sprintf("%s, status %d", r.Result.State, r.Result.Status))})
	}
	rows = append(rows, []string{"Signed by", term.Line(r.SignedBy)})
	proof := p.Alert("open") + "  the receipt has no proof yet that its event is in the log: fetch it again in a few seconds"
	if r.Proven != nil {
		proof = fmt.Sprintf("%s  its event is in the log, under the checkpoint of %d entries", p.Good("ok  "), r.Proven.Size)
	}
	return p.Columns("", rows, nil) + "\n" + strings.Join([]string{proof, p.Good("VERIFIED")}, "\n\n") + "\n"
}

// receiptApprover names who decided, and for whom if they were a delegate.
func receiptApprover(d audit.ReceiptDecision) string {
	if d.OwnCall {
		return d.Person + ", on their own call"
	}
	if d.For == "" {
		return d.Person
	}
	return d.Person + " for " + d.For
}

// addReceipt makes the verification require that the log contains the receipt's event.
func addReceipt(config *audit.VerifyConfig, r audit.Receipt) error {
	leaf, err := hex.DecodeString(r.Leaf)
	if err != nil || len(leaf) != len(audit.Hash{}) {
		return audit.ErrReceipt
	}
	config.Kept = append(config.Kept, audit.Kept{Stream: r.TicketID, Seq: r.Sequence, Hash: audit.Hash(leaf), Receipt: &r})
	if r.Proven != nil {
		config.Checkpoints = append(config.Checkpoints, *r.Proven)
	}
	return nil
}
