package reports

import (
	"context"
	"errors"
	"fmt"
)

// AuditorRole is the Postgres role that reads the audit.* views and can run [Export] without a Box.
const AuditorRole = "countersign_auditor"

// checkAccess prepares the transaction for the role that exports. An auditor has no access to the
// tables, and reads the views of the same names in schema audit_export instead.
func (x *export) checkAccess(ctx context.Context) error {
	var role, login string
	var limited bool
	if err := x.tx.QueryRow(ctx, `SELECT current_user, login, limited FROM audit_export.access`).Scan(&role, &login, &limited); err != nil {
		return err
	}
	switch {
	case limited:
		return fmt.Errorf("the login %s is limited to some callers in auditor_limits, and a bundle covers all callers. Export with a login that has no limit", login)
	case role != AuditorRole:
		return nil
	case x.box != nil:
		return errors.New("an auditor cannot read encrypted calls. Export without a keyset")
	}
	_, err := x.tx.Exec(ctx, `SET LOCAL search_path = audit_export`)
	return err
}
