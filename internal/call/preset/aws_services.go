package preset

import (
	_ "embed"
	"regexp"
	"strings"
	"sync"
)

// awsProtocol is a set of the protocols in which a call names its operation. A REST service has none.
type awsProtocol int

const (
	awsJSON awsProtocol = 1 << iota
	awsQuery
	awsCBOR
)

//go:embed aws_services.txt
var awsServicesText string

type awsCatalog struct {
	signingNames map[string]string      // by the start of the host name
	protocols    map[string]awsProtocol // by signing name
}

var awsServices = sync.OnceValue(func() awsCatalog {
	out := awsCatalog{signingNames: map[string]string{}, protocols: map[string]awsProtocol{}}
	var protocols awsProtocol
	for line := range strings.Lines(awsServicesText) {
		switch line[0] {
		case '#':
		case '[':
			protocols = 0
			for name := range strings.SplitSeq(strings.Trim(line, "[]\r\n"), ",") {
				protocols |= map[string]awsProtocol{"json": awsJSON, "query": awsQuery, "cbor": awsCBOR}[name]
			}
		default:
			for word := range strings.FieldsSeq(line) {
				host, name, differs := strings.Cut(word, "=")
				if !differs {
					name = host
				}
				out.signingNames[host] = name
				out.protocols[strings.ToLower(name)] |= protocols
			}
		}
	}
	return out
})

func awsProtocols() map[string]awsProtocol { return awsServices().protocols }

// IsAWSService reports whether a text is the signing name of a known service, in lower case.
func IsAWSService(name string) bool {
	_, known := awsProtocols()[name]
	return known
}

var awsHost = regexp.MustCompile(`^(.+?)(?:-fips)?(?:\.dualstack)?(?:\.([a-z]{2,4}(?:-[a-z]+)+-\d+))?\.(?:amazonaws\.com(?:\.cn)?|api\.aws)$`)

// awsGlobal lists the services whose host has no region, and whose calls are signed for us-east-1.
var awsGlobal = map[string]bool{"cloudfront": true, "iam": true, "route53": true, "s3": true, "sts": true}

// AWSEndpoint is what the host name of an AWS service says. A field is "" if the name does not say it for certain.
type AWSEndpoint struct {
	// Service is the signing name.
	Service, Region string
	// Resource is the part before the service, such as the bucket of a virtual-hosted S3 address.
	Resource string
}

// ParseAWSHost reads a host name. It returns false if the host is not Amazon's.
func ParseAWSHost(host string) (AWSEndpoint, bool) {
	m := awsHost.FindStringSubmatch(strings.ToLower(host))
	if m == nil {
		return AWSEndpoint{}, false
	}
	out := AWSEndpoint{Service: awsServices().signingNames[m[1]], Region: m[2]}
	for _, service := range []string{"s3", "execute-api"} {
		if resource, ok := strings.CutSuffix(m[1], "."+service); ok {
			out.Service, out.Resource = service, resource
		}
	}
	if out.Region == "" && awsGlobal[m[1]] && strings.HasSuffix(m[0], ".com") {
		out.Region = "us-east-1"
	}
	return out, true
}
