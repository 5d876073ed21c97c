package tickets

import (
	"encoding/binary"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
)

// MaxIDClockSkew is the largest expected difference between the time in a ticket's id and the database's clock. Ids
// begin with their time, so a time range widened by it gives an id range.
const MaxIDClockSkew = 24 * time.Hour

// FirstTicketID returns the lowest ticket id with the given time.
func FirstTicketID(at time.Time) string {
	var id uuid.UUID
	ms := make([]byte, 8)
	binary.BigEndian.PutUint64(ms, uint64(min(max(at.UnixMilli(), 0), 1<<48-1)))
	copy(id[:6], ms[2:])
	return approvals.TicketID(id)
}
