package approvals

import (
	"encoding/base32"
	"regexp"
	"strings"
)

// idEncoding is Crockford's base32 in lower case: its characters are in ASCII order,
// so that ids sort as their bytes do.
var idEncoding = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz").WithPadding(base32.NoPadding)

const (
	ticketPrefix  = "tkt_"
	messagePrefix = "msg_"
	recoverPrefix = "rec_"
	idLength      = 26
)

// TicketID renders 16 bytes (a UUIDv7, RFC 9562) as a ticket id: "tkt_" and 26
// characters that sort by time.
func TicketID(uuid [16]byte) string { return ticketPrefix + idEncoding.EncodeToString(uuid[:]) }

// MessageID renders 16 bytes as the id of a callback message, "msg_" and 26
// characters. It holds no dot, as Standard Webhooks requires.
func MessageID(uuid [16]byte) string { return messagePrefix + idEncoding.EncodeToString(uuid[:]) }

// RecoveryID renders 16 bytes as the id of a recovery of deliveries, "rec_" and 26 characters.
func RecoveryID(uuid [16]byte) string { return recoverPrefix + idEncoding.EncodeToString(uuid[:]) }

// ValidTicketID reports whether the text has the form of a ticket id. It says nothing
// about whether the ticket exists.
func ValidTicketID(id string) bool {
	body, ok := strings.CutPrefix(id, ticketPrefix)
	if !ok || len(body) != idLength {
		return false
	}
	// The decoder skips line breaks and ignores the last two bits. Encoding again accepts only one spelling of each id.
	raw, err := idEncoding.DecodeString(body)
	return err == nil && idEncoding.EncodeToString(raw) == body
}

// ShortID is a ticket id as screens show it: its beginning and its end.
type ShortID struct{ Head, Tail string }

const shortHead, shortTail = 8, 4

// ShortenID returns a valid ticket id without its middle, and any other text as it is.
func ShortenID(id string) string {
	if !ValidTicketID(id) {
		return id
	}
	return id[:shortHead] + "…" + id[len(id)-shortTail:]
}

var shortID = regexp.MustCompile(`^(tkt_[0-9a-z]{4,26})(?:…|\.\.\.)([0-9a-z]{4,26})$`)

// ParseShortID reads what [ShortenID] returns. The ellipsis may be three dots, and either part may be longer.
func ParseShortID(text string) (ShortID, bool) {
	parts := shortID.FindStringSubmatch(text)
	if parts == nil {
		return ShortID{}, false
	}
	return ShortID{Head: parts[1], Tail: parts[2]}, true
}

// Names reports whether the short id fits a whole one.
func (s ShortID) Names(id string) bool {
	return strings.HasPrefix(id, s.Head) && strings.HasSuffix(id, s.Tail)
}
