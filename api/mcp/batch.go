package mcp

import (
	"bytes"
	"encoding/json"
	"net/http"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/internal/text/boundedjson"
)

const (
	maxBatch = 100
	// maxBatchBytes is the size of the responses after which a batch's other messages are refused.
	maxBatchBytes = 16 << 20
)

// serveBatch serves a JSON-RPC batch, which revision 2025-03-26 allows. Each message is checked and limited as if it had
// come alone. Only the last may be a tool call: a result counts as delivered, so it must not wait for another call's approval.
func (s *Server) serveBatch(c echo.Context, x *exchange.Exchange, source toolSource, body []byte) error {
	var all, calls, messages []json.RawMessage
	if err := boundedjson.Unmarshal(body, &all); err != nil {
		return problem.New(problem.MalformedJSON, "the request is not valid JSON, or is too complex")
	}
	if len(all) == 0 || len(all) > maxBatch {
		return problem.New(problem.InvalidBody, "a batch must have 1 to %d messages", maxBatch)
	}
	for _, message := range all {
		if envelope, _ := readEnvelope(message); envelope.Method == methodCallTool { // serveMessage reports an error
			calls = append(calls, message)
		} else {
			messages = append(messages, message)
		}
	}
	if len(calls) > 1 {
		return problem.New(problem.InvalidBody, "No call was made: a batch may have only one tool call. Send each in its own request")
	}
	c.Request().Header.Set(echo.HeaderAccept, echo.MIMEApplicationJSON) // no progress
	client := c.Response()
	var responses [][]byte
	size := 0
	for _, message := range append(messages, calls...) {
		part := &bufferedResponse{header: client.Header().Clone()}
		c.SetResponse(echo.NewResponse(part, c.Echo()))
		if err := s.serveBatchPart(c, x, source, message, size); err != nil {
			_ = WriteError(c, s.noteFailure(c.Request().Context(), x, err)) // a buffer does not fail
		}
		if session := part.header.Get(sessionHeader); session != "" {
			client.Header().Set(sessionHeader, session)
		}
		if size += part.Len(); part.Len() > 0 {
			responses = append(responses, part.Bytes())
		}
	}
	c.SetResponse(client)
	exchange.ExtendWriteDeadline(client)
	if len(responses) == 0 {
		return c.NoContent(http.StatusAccepted)
	}
	return c.JSONBlob(http.StatusOK, append(append([]byte("["), bytes.Join(responses, []byte(","))...), ']'))
}

func (s *Server) serveBatchPart(c echo.Context, x *exchange.Exchange, source toolSource, message []byte, size int) error {
	if size <= maxBatchBytes {
		return s.serveMessage(c, x, source, message)
	}
	envelope, _ := readEnvelope(message) // only its id is needed
	c.Set(rpcIDKey, envelope.ID)
	return problem.New(problem.InvalidBody, "this message was not served, because the batch's response is too large; send it alone")
}

// bufferedResponse collects the response to one message of a batch.
type bufferedResponse struct {
	bytes.Buffer
	header http.Header
}

func (b *bufferedResponse) Header() http.Header { return b.header }
func (*bufferedResponse) WriteHeader(int)       {}
func (*bufferedResponse) Flush()                {}
