package egress

// SignatureBase is the text that an HTTP message signature is over, of names and values in turn.
func SignatureBase(parameters string, fields ...string) string {
	var covered []component
	for i := 0; i+1 < len(fields); i += 2 {
		covered = append(covered, component{fields[i], fields[i+1]})
	}
	return signatureBase(covered, coveredBy(covered)+parameters)
}

// TargetURI is how a signature names an address.
var TargetURI = targetURI

// JoinURLWith is JoinURL for an upstream with path options.
var JoinURLWith = joinURL
