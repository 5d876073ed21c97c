package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
)

// The error classes in Outcome and AttemptResult. Their values are stable, because audit events, metrics and callers
// see them.
const (
	ErrorInvalid    = "invalid_request"   // the request or the configuration broke a rule; nothing was dialled
	ErrorRefused    = "refused"           // beforeDial refused the call; nothing was sent
	ErrorBlocked    = "blocked"           // the egress policy refused the destination
	ErrorProxy      = "proxy"             // our own forward proxy failed or refused; nothing of the request was sent
	ErrorDNS        = "dns"               // the name could not be resolved
	ErrorConnect    = "connect"           // no connection
	ErrorTLS        = "tls"               // the TLS handshake failed, or the certificate is not trusted
	ErrorTimeout    = "timeout"           // the deadline passed
	ErrorCanceled   = "canceled"          // the context was cancelled, as at shutdown
	ErrorReset      = "reset"             // the connection ended before a response
	ErrorProtocol   = "protocol"          // the response was not HTTP, or its headers were too large
	ErrorIncomplete = "answer_incomplete" // the headers arrived, but the body broke off
	ErrorTooLarge   = "answer_too_large"  // the body was cut at the limit
	ErrorEncoded    = "answer_encoded"    // the body's Content-Encoding could not be decoded
	ErrorStatus     = "http_status"       // a status other than 2xx; callbacks only
	ErrorConsent    = "no_consent"        // a response without consent to callbacks; challenges only
)

// failureClass classifies the error of an exchange without a response.
func failureClass(err error) string {
	switch {
	case errors.Is(err, ErrBlocked):
		return ErrorBlocked
	case errors.Is(err, context.Canceled):
		return ErrorCanceled
	case is[*proxyError](err): // takes precedence over the error that it wraps
		return ErrorProxy
	case is[*net.DNSError](err):
		return ErrorDNS
	case isTimeout(err): // includes a timeout of the handshake
		return ErrorTimeout
	case isTLS(err):
		return ErrorTLS
	case isDial(err):
		return ErrorConnect
	case isReset(err):
		return ErrorReset
	default:
		return ErrorProtocol
	}
}

// withCause adds the context's cause to err. net/http may report only the parse error that the closed connection
// caused.
func withCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	return err
}

func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	dialFailed := ok && op.Op == "dial"
	return errors.Is(err, errTargetUnreached) || dialFailed
}

func isTLS(err error) bool {
	return is[*handshakeError](err) || is[*tls.CertificateVerificationError](err) || is[tls.RecordHeaderError](err) || isCertificateRefused(err)
}

// tlsFault names the kind of a TLS error after a colon, or returns "". It repeats nothing that the server sent.
func tlsFault(err error) string {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case is[x509.UnknownAuthorityError](err):
		return ": the certificate's authority is not trusted; for a private CA, set the origin's ca"
	case is[x509.HostnameError](err):
		return ": the certificate is for another host"
	case isInvalid && invalid.Reason == x509.Expired:
		return ": the certificate has expired, or is not valid yet"
	case is[tls.RecordHeaderError](err):
		return ": the receiver does not speak TLS on this port"
	case isCertificateRefused(err):
		return ": the receiver wants another client certificate; set the origin's certificate"
	}
	return ""
}

// certificateAlerts are the alerts for a rejected or missing client certificate (RFC 8446 section 6.2).
var certificateAlerts = []tls.AlertError{42, 43, 44, 45, 46, 48, 116}

// isCertificateRefused reports whether a server rejected our certificate. In TLS 1.3 that happens after the client's
// handshake has finished, so [Executor.Connect] waits for it.
func isCertificateRefused(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && slices.ContainsFunc(certificateAlerts, func(a tls.AlertError) bool {
		return op.Err.Error() == a.Error() // crypto/tls does not export the alert's type
	})
}

func isTimeout(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout()
}

func isReset(err error) bool {
	for _, target := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed, errSealed} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// cleanError is an error whose text has no secrets. It supports errors.Is but not Unwrap, because net/http's errors
// quote the server.
type cleanError struct {
	text string
	err  error
}

// maxErrorText bounds what a server can put into our log. net/http quotes a malformed header in full.
const maxErrorText = 1 << 10

func shorten(text string) string {
	if len(text) <= maxErrorText {
		return text
	}
	return strings.ToValidUTF8(text[:maxErrorText], "") + " (shortened)"
}

// cause returns err unchanged, unless its text has a secret or is too long to log.
func (s scrubber) cause(err error) error {
	if err == nil {
		return nil
	}
	text, changed := s.text(err.Error())
	if !changed && len(text) <= maxErrorText {
		return err
	}
	return &cleanError{text: shorten(text), err: err}
}

func (e *cleanError) Error() string        { return e.text }
func (e *cleanError) Is(target error) bool { return errors.Is(e.err, target) }
