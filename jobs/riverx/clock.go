package riverx

import (
	"time"

	"github.com/riverqueue/river/rivertype"
)

// SnoozeUntil snoozes a job until a time on the database's clock. riverNow is the process's clock,
// to which River adds the duration. The duration is negative if the process is far ahead.
// river.JobSnooze would panic then, but River itself accepts it.
func SnoozeUntil(due, riverNow time.Time) error {
	return &rivertype.JobSnoozeError{Duration: due.Round(0).Sub(riverNow)}
}
