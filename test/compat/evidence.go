package main

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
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

// correctOutcome records two findings on a ticket that the release finished. The export must verify with them.
func (u *upgrade) correctOutcome(ctx context.Context) error {
	if !u.release.hasLapses() { // its configuration has no operator
		return nil
	}
	for _, outcome := range []string{"failed", "succeeded"} {
		correction := `{"outcome": "` + outcome + `", "reason": "by the ledger", "correct": true}`
		if err := u.postAs(ctx, u.secrets.personKey, "/v1/tickets/"+u.ids["approved"]+"/resolve", correction, http.StatusOK, new(ticket)); err != nil {
			return err
		}
	}
	return nil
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
