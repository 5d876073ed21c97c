package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The release pays the first invoices, and the current build the next ones. A person denies the rest.
const paidByRelease, paidLater, deniedInvoices = 100, 100, 20

// invoice is the body of a payout. A budget covers an amount up to 100.
type invoice struct {
	Supplier string `json:"supplier"`
	Number   string `json:"invoice"`
	Amount   int    `json:"amount"`
	Note     string `json:"note"`
}

// spellings are pairs of a supplier and a number, each with a slash between them. The first four pairs are equal.
var spellings = [][2]string{
	{"Nord Bau AG/#", "Nord\u00a0Bau AG/#"},
	{"Nord/#", "Nord/#\x00\x00"},
	{"Nord/A-4.#", "Nord/A\u2011４\ufe0f.#"},
	{"März/#", "Ma\u0308rz/#"},
	{"Nord/00#", "Nord/#"},
	{"Nord/СЧ-#", "Nord/сч-#"},
	{"Nord/JAN 11 #", "Nord/JAN11#"},
}

const equalSpellings = 4

// invoiceOf returns the nth invoice in the first or the second of its spellings.
func invoiceOf(n, spelling int) invoice {
	supplier, number, _ := strings.Cut(strings.ReplaceAll(spellings[n%len(spellings)][spelling], "#", fmt.Sprint(5000+n)), "/")
	return invoice{supplier, number, 50, rand.Text()}
}

// ledger is an installation that pays invoices under a rule with unique.
type ledger struct {
	*installation
	// processes are the addresses to which it submits.
	processes []string
}

// checkUnique pays invoices across an upgrade, and then submits all of them again through two processes.
func checkUnique(ctx context.Context, b *builds) ([]string, error) {
	if !b.release.hasUnique() {
		return nil, nil
	}
	return withInstallation(ctx, b, "unique", b.released, func(in *installation) ([]string, error) {
		l := &ledger{in, []string{in.server.Addr}}
		if err := l.pay(ctx, 0, paidByRelease); err != nil {
			return nil, err
		}
		if err := errors.Join(in.server.Drain(ctx), in.database.migrate(ctx, b.current), in.serve(ctx, b.current)); err != nil {
			return nil, err
		}
		if err := errors.Join(l.addProcess(ctx, b.current), l.pay(ctx, paidByRelease, paidByRelease+paidLater), l.deny(ctx)); err != nil {
			return nil, err
		}
		var problems []string
		for n := range paidByRelease + paidLater + deniedInvoices {
			if err := l.submitAgain(ctx, n); err != nil {
				problems = append(problems, fmt.Sprintf("invoice %d: %v", n, err))
			}
		}
		return problems, l.paySimilarBill(ctx)
	})
}

func (l *ledger) addProcess(ctx context.Context, b build) error {
	second := &installation{
		dir: filepath.Join(l.dir, "second"), release: l.release, secrets: l.secrets, database: l.database, slack: l.slack, upstream: l.upstream, receiver: l.receiver,
	}
	l.cleanups = append(l.cleanups, second.close)
	if err := errors.Join(os.Mkdir(second.dir, 0o700), second.configure(ctx)); err != nil {
		return err
	}
	l.processes = append(l.processes, second.server.Addr)
	return second.serve(ctx, b)
}

// offer submits an invoice to the process whose turn the number n is, and requires a status.
func (l *ledger) offer(ctx context.Context, n int, body invoice, status int) (t ticket, err error) {
	submission, err := json.Marshal(map[string]any{"upstream": "billing", "method": "POST", "path": "/payouts", "body": body})
	if err != nil {
		return t, err
	}
	req, err := l.newRequest(ctx, http.MethodPost, "/v1/tickets", rand.Text(), string(submission))
	if err != nil {
		return t, err
	}
	req.URL.Host = l.processes[n%len(l.processes)]
	response, header, err := send(req, status)
	if err != nil {
		return t, err
	}
	if status != http.StatusAccepted && header.Get("Countersign-Duplicate") == "" {
		return t, fmt.Errorf("it was not refused as a duplicate: %s", response)
	}
	return t, json.Unmarshal([]byte(response), &t)
}

// pay has the budget pay a range of invoices.
func (l *ledger) pay(ctx context.Context, from, to int) error {
	for n := from; n < to; n++ {
		if _, err := l.offer(ctx, n, invoiceOf(n, 0), http.StatusAccepted); err != nil {
			return err
		}
	}
	return l.waitForRows(ctx, `SELECT ticket FROM audit.effects WHERE took_effect = 'yes'`, to)
}

func (l *ledger) deny(ctx context.Context) error {
	for n := paidByRelease + paidLater; n < paidByRelease+paidLater+deniedInvoices; n++ {
		body := invoiceOf(n, 0)
		body.Amount = 500
		t, err := l.offer(ctx, n, body, http.StatusAccepted)
		if err != nil {
			return err
		}
		decision := fmt.Sprintf(`{"verdict": "deny", "digest": %q, "comment": "the goods never arrived"}`, t.Digest)
		if err := l.postAs(ctx, l.secrets.personKey, "/v1/tickets/"+t.ID+"/decisions", decision, http.StatusOK, new(any)); err != nil {
			return err
		}
	}
	return nil
}

// submitAgain requires that a copy is refused, or that it waits with a warning.
func (l *ledger) submitAgain(ctx context.Context, n int) error {
	body, denied := invoiceOf(n, min(n/paidByRelease, 1)), n >= paidByRelease+paidLater
	if equal := n < paidByRelease || n%len(spellings) < equalSpellings; equal && !denied {
		_, err := l.offer(ctx, n+1, body, http.StatusUnprocessableEntity)
		return err
	}
	want := "a similar payout · took effect · tkt_"
	if denied {
		want = "the goods never arrived"
	}
	_, err := l.offerWarned(ctx, n+1, body, want)
	return err
}

// offerWarned submits an invoice, and requires that it waits with a warning for its approver.
func (l *ledger) offerWarned(ctx context.Context, n int, body invoice, warning string) (ticket, error) {
	t, err := l.offer(ctx, n, body, http.StatusAccepted)
	if err != nil {
		return t, err
	}
	req, err := l.newRequest(ctx, http.MethodGet, "/v1/tickets/"+t.ID, "", "")
	if err != nil {
		return t, err
	}
	req.Header.Set("Authorization", "Bearer "+l.secrets.personKey)
	seen, _, err := send(req, http.StatusOK)
	if err == nil && (t.State != "pending" || !strings.Contains(seen, warning)) {
		err = fmt.Errorf("it must wait with the warning %q: %s", warning, seen)
	}
	return t, err
}

// paySimilarBill has a person approve another bill with a similar number. The upstream must then have no other new call.
func (l *ledger) paySimilarBill(ctx context.Context) error {
	body := invoiceOf(paidByRelease+4, 0)
	body.Number += "."
	body.Amount = 51
	t, err := l.offerWarned(ctx, 0, body, "Possible copy")
	if err != nil {
		return err
	}
	decision := fmt.Sprintf(`{"verdict": "approve", "digest": %q}`, t.Digest)
	if err := errors.Join(l.postAs(ctx, l.secrets.personKey, "/v1/tickets/"+t.ID+"/decisions", decision, http.StatusOK, new(any)), l.waitForSuccess(ctx, t.ID)); err != nil {
		return err
	}
	sent := l.upstream.received("payouts")
	if len(sent) != paidByRelease+paidLater+1 || !slices.ContainsFunc(sent, func(text string) bool { return strings.Contains(text, body.Note) }) {
		return fmt.Errorf("the upstream got %d payouts, want each invoice once and the similar bill", len(sent))
	}
	return nil
}
