package exchange

import (
	"encoding/json"
	"maps"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/internal/call/unique"
	"countersign/internal/text/shorten"
)

// SetErrorHeaders sets the headers of an error response.
func SetErrorHeaders(h http.Header, f *problem.Error) {
	h.Set("Cache-Control", "no-store") // some error statuses are cacheable by default (RFC 9110 section 15.1)
	maps.Copy(h, f.Header)
}

// problemDocument is the schema Problem of openapi.yaml (RFC 9457).
type problemDocument struct {
	Allowed          []string           `json:"allowed,omitempty"`
	Code             string             `json:"code"`
	Detail           string             `json:"detail"`
	Duplicate        unique.Reservation `json:"duplicate,omitzero"`
	Error            string             `json:"error,omitempty"`
	Errors           []problem.Item     `json:"errors,omitempty"`
	Instance         string             `json:"instance"`
	Message          string             `json:"message,omitempty"`
	RequestID        string             `json:"request_id"`
	State            approvals.State    `json:"state,omitempty"`
	TookEffect       string             `json:"took_effect,omitempty"`
	Status           int                `json:"status"`
	Title            string             `json:"title"`
	Type             string             `json:"type"`
	ViolatedPolicies []string           `json:"violated-policies,omitempty"`
}

// WriteProblem writes an error as a problem document. A message goes into the fields that the clients of other APIs show,
// such as npm and Twilio's SDK.
func WriteProblem(c echo.Context, f *problem.Error, status int, message string) error {
	instance := f.Instance
	if instance == "" {
		instance = shorten.Bytes(c.Request().URL.EscapedPath(), problem.MaxEcho)
	}
	body, err := json.Marshal(problemDocument{
		Type: problem.TypeURI(f.Code), Title: f.Title(), Status: status, Code: f.Code, Detail: f.Detail,
		Instance: instance, RequestID: RequestID(c), Message: message, Error: message,
		Errors: f.Items, Allowed: f.Allowed, State: f.State, TookEffect: f.TookEffect, ViolatedPolicies: f.Violated, Duplicate: f.Duplicate,
	})
	if err != nil {
		return err
	}
	c.Response().Header().Set(echo.HeaderContentType, "application/problem+json")
	return WriteError(c, status, append(body, '\n'))
}

// WriteError writes the status and the body of an error response.
func WriteError(c echo.Context, status int, body []byte) error {
	if c.Request().Method == http.MethodHead {
		return c.NoContent(status)
	}
	c.Response().Header().Set(echo.HeaderContentLength, strconv.Itoa(len(body))) // the handler may go on reading after this
	c.Response().WriteHeader(status)
	_, err := c.Response().Write(body)
	return err
}
