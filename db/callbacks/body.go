package callbacks

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/internal/envelope"
)

// A callback's body is stored, and not rendered again for each attempt. A later rendering could differ, and anyone who can write
// the tables could make the worker sign a false outcome.

// The names under which a body is encrypted. Before 0.13.0, bodies were not compressed.
const (
	fieldBody         = "callback"
	fieldUncompressed = "payload"
)

// dictionary has the words that most bodies share. Stored bodies depend on it, so it must never change.
var dictionary = []byte(`{"alg":"EdDSA","typ":"countersign-receipt+json","kid":"","cert":"countersign-event-key/v1\n` +
	`{"ticket_id":"tkt_","event":"ticket.succeeded","sequence":,"leaf":"","at":"","caller":"","on_behalf_of":"",` +
	`"call":{"upstream":"","method":"POST","path":"","target_sha256":"","body_sha256":""},"request_digest":"","policy_digest":"","rule":"",` +
	`"action":"approve","stages":[{"name":"","need":[{"from":[""],"approvals":1}]}],"decisions":[{"person":"","verdict":"approve","stage":1,"at":"",` +
	`"method":"slack"}],"result":{"state":"succeeded","status":200,"digest":"","executed_at":""}}` +
	`{"type":"ticket.succeeded","timestamp":"","data":{"ticket_id":"tkt_","caller":"","upstream":"","method":"DELETE","path":"","rule":"","form":"",` +
	`"state":"succeeded","done":true,"send_state":"sent","sequence":,"version":,"metadata":{},"links":{"cancel":"https:///v1/tickets/tkt_` +
	`/cancel","events":"http/events","result":"http/result","self":"http"},"error":null,"took_effect":"yes","requesters":[],"approvers":[""],` +
	`"requester_emails":{},"result":{"status":200,"headers":[{"name":"Content-Type","value":"application/json"},{"name":"Content-Length","value":""},` +
	`{"name":"Date","value":" GMT"}],"body":{},"truncated":false,"size":,"digest":"","duration_ms":,"executed_at":""},"result_omitted":null,` +
	`"evidence":{"sequence":,"leaf":"","checkpoint":"","receipt":"`)

// These fail only for an invalid option.
var (
	compressor, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(32<<10),
		zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderDictRaw(1, dictionary))
	decompressor, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderDictRaw(1, dictionary))
)

// separator joins the parts of a body for compression. JSON never contains it.
var separator = []byte{0}

// compress compresses a body. Most of it is usually its receipt, a JWS whose header and claims compress better when decoded.
func compress(body []byte, receipt string) []byte {
	if parts := strings.Split(receipt, "."); len(parts) == 3 {
		header, headerErr := base64.RawURLEncoding.Strict().DecodeString(parts[0])
		claims, claimsErr := base64.RawURLEncoding.Strict().DecodeString(parts[1])
		before, after, found := bytes.Cut(body, []byte(parts[0]+"."+parts[1]))
		if found && headerErr == nil && claimsErr == nil {
			body = bytes.Join([][]byte{before, header, claims, after}, separator)
		}
	}
	return compressor.EncodeAll(body, nil)
}

// decompress reverses compress.
func decompress(stored []byte) ([]byte, error) {
	body, err := decompressor.DecodeAll(stored, nil)
	if err != nil {
		return nil, fmt.Errorf("decompress a callback: %w", err)
	}
	if parts := bytes.Split(body, separator); len(parts) == 4 {
		signed := base64.RawURLEncoding.EncodeToString(parts[1]) + "." + base64.RawURLEncoding.EncodeToString(parts[2])
		return slices.Concat(parts[0], []byte(signed), parts[3]), nil
	}
	return body, nil
}

// sealPayload returns the body of the callback for an event, as it is stored.
func (s *Store) sealPayload(t approvals.Ticket, seq int64, body []byte, receipt string) ([]byte, error) {
	return encryption.Seal(s.box, compress(body, receipt), t.Call.Key, t.ID, fieldBody, seq)
}

// payloadColumns select an encryptedPayload.
const payloadColumns = `, (SELECT b.sealed FROM callback_bodies b WHERE b.ticket_id = d.ticket_id AND b.seq = d.seq), d.sealed, ` + encryption.KeyOf

// encryptedPayload is a body as it is stored.
type encryptedPayload struct {
	compressed, uncompressed []byte
	key                      encryption.KeptKey
	// noEndpoint marks a row from before deliveries had an endpoint_id. Only claims read it.
	noEndpoint bool
}

func (p *encryptedPayload) targets() []any { return []any{&p.compressed, &p.uncompressed, &p.key} }

// payload decrypts the body of a delivery. It rejects an unencrypted one, which could be forged.
func (s *Store) payload(d Delivery, p encryptedPayload) ([]byte, error) {
	switch {
	case p.uncompressed != nil:
		return encryption.Open(s.box, p.uncompressed, p.key, d.TicketID, fieldUncompressed, d.Seq)
	case p.compressed == nil:
		return nil, fmt.Errorf("delivery %s/%d has no encrypted body: %w", d.TicketID, d.Seq, envelope.ErrSealed)
	}
	stored, err := encryption.Open(s.box, p.compressed, p.key, d.TicketID, fieldBody, d.Seq)
	if err != nil {
		return nil, err
	}
	return decompress(stored)
}
