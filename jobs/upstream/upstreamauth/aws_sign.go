package upstreamauth

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"countersign/internal/call/preset"
	"countersign/internal/egress"
	"countersign/policy"
)

const payloadHashHeader = "X-Amz-Content-Sha256"

var errSignedChunks = errors.New("the body has chunk signatures made with the caller's key; turn off chunked payload signing in the client")

// ObjectStore reports whether a signs for S3. a may be nil.
func ObjectStore(a *policy.Auth) bool { return a != nil && a.AWS != nil && preset.IsS3(a.AWS.Service) }

// awsSigner signs with Signature Version 4. It sets headers only; the path, the query and the body stay as approved.
func (s *Source) awsSigner(c *policy.AWSAuth, keys aws.Credentials) signer {
	return func(req *http.Request, body []byte) ([]egress.Secret, error) {
		hash, err := payloadHash(req.Header, body)
		if err != nil {
			return nil, err
		}
		req.Header.Set(payloadHashHeader, hash)
		req.Header.Del("X-Amz-Security-Token")
		signed := req.Clone(req.Context()) // the SDK rewrites the query of the request that it signs
		signed.URL.Opaque = "//" + req.URL.Host + signedPath(req.URL, c.Service)
		err = v4.NewSigner().SignHTTP(req.Context(), keys, signed, hash, c.Service, c.Region, s.now(), func(o *v4.SignerOptions) {
			o.DisableURIPathEscaping = preset.IsS3(c.Service)
		})
		if err != nil {
			return nil, err
		}
		req.Header, req.Host = signed.Header, signed.Host // the signed host has no default port
		_, signature, _ := strings.Cut(req.Header.Get("Authorization"), "Signature=")
		return secrets(signature, keys.SessionToken, keys.SecretAccessKey), nil
	}
}

// signedPath returns the path to sign. S3 verifies against its own encoding of the path, and other services against the
// path as it is sent.
func signedPath(u *url.URL, service string) string {
	if preset.IsS3(service) {
		return httpbinding.EscapePath(u.Path, false)
	}
	path, _, _ := strings.Cut(u.RequestURI(), "?")
	return path
}

// payloadHash returns the hash of the body. A body in the aws-chunked encoding has a fixed marker instead, by which S3
// knows to decode it.
func payloadHash(header http.Header, body []byte) (string, error) {
	chunked := strings.Contains(strings.ToLower(strings.Join(header.Values("Content-Encoding"), ",")), "aws-chunked") ||
		header.Get("X-Amz-Decoded-Content-Length") != ""
	if !chunked {
		sum := sha256.Sum256(body)
		return hex.EncodeToString(sum[:]), nil
	}
	if strings.Contains(string(body[:min(len(body), 40)]), ";chunk-signature=") {
		return "", errSignedChunks
	}
	return "STREAMING-UNSIGNED-PAYLOAD-TRAILER", nil
}
