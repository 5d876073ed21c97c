package egress

import "time"

// SetCertificateWait sets how long a server gets to reject the client certificate.
func (e *Executor) SetCertificateWait(d time.Duration) { e.certificateWait = d }

// SignatureBase returns the signed text of an HTTP message signature. fields alternates names and values.
func SignatureBase(parameters string, fields ...string) string {
	var covered []component
	for i := 0; i+1 < len(fields); i += 2 {
		covered = append(covered, component{fields[i], fields[i+1]})
	}
	return signatureBase(covered, coveredBy(covered)+parameters)
}

// TargetURI exposes targetURI.
var TargetURI = targetURI

// JoinURLWith is JoinURL for an upstream with path options.
var JoinURLWith = joinURL
