package api

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/db/auditlog"
)

// logStart is the cursor before the log's first entry.
const logStart = "start"

// followAudit responds with the events after a cursor, in the order of the log.
func (o operations) followAudit(c echo.Context, f auditlog.AuditFilter, p ListAuditEventsParams) error {
	ctx, x := requestOf(c)
	from, ok := parseLogCursor(p.Cursor)
	switch {
	case !ok:
		return problem.BadParameter("cursor", "cursor must be start, or the next_cursor of an earlier response")
	case x.Export != "" || p.Order != "" || p.PageToken != "":
		return problem.BadParameter("cursor", "cursor cannot be combined with order, page_token or an export")
	}
	list, err := o.newPager(ctx, x, p.PageSize, "", "audit")
	if err != nil {
		return err
	}
	f.Limit = list.limit
	found, next, err := o.store.FollowLog(ctx, f, from)
	if errors.Is(err, auditlog.ErrCursor) {
		return problem.BadParameter("cursor", "the cursor is not in this audit log: the database was restored, or the cursor is another installation's")
	}
	if err != nil {
		return fmt.Errorf("read the audit log: %w", err)
	}
	out := AuditEventList{NextCursor: logStart}
	if next.Size > 0 {
		out.NextCursor = fmt.Sprintf("%d-%x", next.Size, next.Hash)
	}
	return respondAuditPage(c, out, found)
}

func parseLogCursor(text string) (c auditlog.LogCursor, ok bool) {
	size, hash, _ := strings.Cut(text, "-")
	n, sizeErr := strconv.ParseUint(size, 10, 62)
	raw, hashErr := hex.DecodeString(hash)
	if sizeErr != nil || hashErr != nil || n == 0 {
		return c, text == logStart
	}
	return auditlog.LogCursor{Size: int64(n), Hash: raw}, true //nolint:gosec // it has 62 bits
}
