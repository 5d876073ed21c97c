package main

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// The files that an auditor kept from the release.
const (
	oldBundle     = "released.tar"
	oldReceipt    = "receipt.json"
	oldCheckpoint = "checkpoint.txt"
)

func (u *upgrade) file(name string) string { return filepath.Join(u.dir, name) }

// keepEvidence saves a receipt, a checkpoint and a bundle of the release.
func (u *upgrade) keepEvidence(ctx context.Context) error {
	if err := u.waitForCheckpoint(ctx, "before-upgrade"); err != nil {
		return err
	}
	receipt, err := u.receipt(ctx, u.ids["approved"])
	if err != nil {
		return err
	}
	if err := os.WriteFile(u.file(oldReceipt), []byte(receipt.document), 0o600); err != nil {
		return err
	}
	if err := os.WriteFile(u.file(oldCheckpoint), []byte(receipt.Proof.Checkpoint), 0o600); err != nil {
		return err
	}
	return u.export(ctx, u.builds.released, oldBundle)
}

func (u *upgrade) checkOldEvidence(ctx context.Context) error {
	if _, err := u.builds.current.run(ctx, nil, "audit", "verify", "receipt", u.file(oldReceipt), "--key", u.secrets.LogKey); err != nil {
		return err
	}
	return u.verify(ctx, oldBundle)
}

// checkExport exports and verifies the whole log, which has events of both builds.
func (u *upgrade) checkExport(ctx context.Context) error {
	if err := u.waitForCheckpoint(ctx, "after-upgrade"); err != nil {
		return err
	}
	if err := u.export(ctx, u.builds.current, "current.tar"); err != nil {
		return err
	}
	return u.verify(ctx, "current.tar")
}

// checkReleasedExporter verifies a bundle that the release exports from the new schema, with the columns that it does not know.
func (u *upgrade) checkReleasedExporter(ctx context.Context) error {
	if !u.release.AtLeast("0.11.0") {
		return nil
	}
	const bundle = "by-the-release.tar"
	if err := u.export(ctx, u.builds.released, bundle); err != nil {
		return err
	}
	return u.verify(ctx, bundle)
}

// checkReleasedVerifier has the release verify a new bundle, as an auditor does who has not upgraded yet. The bundle has
// a call that never left and a callback whose repeat failed, which the current views show differently. It also has
// corrections. Releases before the fourth reject its new events.
func (u *upgrade) checkReleasedVerifier(ctx context.Context) error {
	if !u.release.hasLapses() {
		return nil
	}
	var unsent ticket
	submission := `{"upstream": "offline", "method": "POST", "path": "/unsent", "body": ` + callBody + `}`
	if err := u.postAs(ctx, u.secrets.CallerKey, "/v1/tickets", submission, http.StatusAccepted, &unsent); err != nil {
		return err
	}
	if err := u.approve(ctx, unsent.ID, firstApprover); err != nil {
		return err
	}
	err := u.waitForTicket(ctx, unsent.ID, "the unsent call to end", func(t ticket) bool { return t.State == "failed" || t.State == "expired" })
	if err != nil {
		return err
	}
	if err := u.failRepeatOfCallback(ctx); err != nil {
		return err
	}
	if err := u.correctOutcomes(ctx); err != nil {
		return err
	}
	if err := u.waitForCheckpoint(ctx, "after-unsent"); err != nil {
		return err
	}
	const bundle = "for-the-release.tar"
	if err := u.export(ctx, u.builds.current, bundle); err != nil {
		return err
	}
	if err := u.verify(ctx, bundle); err != nil {
		return err
	}
	_, err = u.builds.released.run(ctx, nil, "audit", "verify", u.file(bundle), "--key", u.secrets.LogKey)
	return err
}

// correctOutcomes records two findings on a ticket with a callback, and two on one without.
func (u *upgrade) correctOutcomes(ctx context.Context) error {
	var polled ticket
	if err := u.postAs(ctx, u.secrets.CallerKey, "/v1/tickets", `{"upstream": "billing", "method": "GET", "path": "/calls/polled"}`, http.StatusAccepted, &polled); err != nil {
		return err
	}
	if err := u.waitForTicket(ctx, polled.ID, "the call without a callback", func(t ticket) bool { return t.State == "succeeded" }); err != nil {
		return err
	}
	for _, id := range []string{u.ids["approved"], polled.ID} {
		for _, outcome := range []string{"failed", "succeeded"} {
			correction := `{"outcome": "` + outcome + `", "reason": "by the ledger", "correct": true}`
			if err := u.postAs(ctx, u.secrets.personKey, "/v1/tickets/"+id+"/resolve", correction, http.StatusOK, new(ticket)); err != nil {
				return err
			}
		}
	}
	return nil
}

// failRepeatOfCallback has a callback delivered, and then repeats it in vain.
func (u *upgrade) failRepeatOfCallback(ctx context.Context) error {
	id, err := u.finish(ctx, finishedCall{call: call{acceptedOnce, "GET"}, state: "succeeded"})
	if err != nil {
		return err
	}
	_, message := u.receiver.webhookIDs(acceptedOnce)
	if _, err := u.request(ctx, http.MethodPost, "/v1/deliveries/"+message+"/redeliver", "", "", http.StatusAccepted); err != nil {
		return err
	}
	err = waitFor(ctx, "the repeat of a callback to fail", func() (bool, error) {
		events, err := u.request(ctx, http.MethodGet, "/v1/tickets/"+id+"/events", "", "", http.StatusOK)
		return strings.Contains(events, "ticket.callback_exhausted"), err
	})
	if err != nil {
		return err
	}
	return u.waitForEnd(ctx, id, "succeeded")
}

// waitForCheckpoint makes a call and waits until a checkpoint covers it, so that an export has the earlier events.
func (u *upgrade) waitForCheckpoint(ctx context.Context, name string) error {
	id, err := u.finish(ctx, finishedCall{call: call{name, "GET"}, state: "succeeded"})
	if err == nil {
		_, err = u.receipt(ctx, id)
	}
	return err
}

// checkInvariants checks the rows of both builds against their signed events.
func (u *upgrade) checkInvariants(ctx context.Context) error {
	_, err := u.builds.current.run(ctx, u.env, "doctor", "--config", u.config, "--only", "database", "--deep")
	return err
}

func (u *upgrade) export(ctx context.Context, with build, bundle string) error {
	_, err := with.run(ctx, u.env, "audit", "export", "--config", u.config, "--out", u.file(bundle))
	return err
}

// verify has the current build verify a bundle against the release's receipt and checkpoint.
func (u *upgrade) verify(ctx context.Context, bundle string) error {
	_, err := u.builds.current.run(ctx, nil, "audit", "verify", u.file(bundle), "--key", u.secrets.LogKey,
		"--receipt", u.file(oldReceipt), "--checkpoint", u.file(oldCheckpoint))
	return err
}
