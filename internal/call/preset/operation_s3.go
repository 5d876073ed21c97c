package preset

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// s3Operations names a call by its method, by what its path names, and by the parameters that select an operation, in
// alphabetical order.
var s3Operations = withS3Settings(map[string]string{
	"GET /": "ListBuckets",

	"GET bucket": "ListObjects", "GET bucket?list-type": "ListObjectsV2", "GET bucket?versions": "ListObjectVersions",
	"GET bucket?uploads": "ListMultipartUploads", "GET bucket?location": "GetBucketLocation", "GET bucket?policyStatus": "GetBucketPolicyStatus",
	"HEAD bucket": "HeadBucket", "PUT bucket": "CreateBucket", "DELETE bucket": "DeleteBucket", "POST bucket?delete": "DeleteObjects",
	"DELETE bucket?lifecycle": "DeleteBucketLifecycle",

	"GET object": "GetObject", "GET object?partNumber": "GetObject", "HEAD object": "HeadObject", "HEAD object?partNumber": "HeadObject",
	"GET object?attributes": "GetObjectAttributes", "PUT object": "PutObject", "DELETE object": "DeleteObject",
	"POST object?restore": "RestoreObject", "PUT object?renameObject": "RenameObject",

	"POST object?uploads": "CreateMultipartUpload", "PUT object?partNumber&uploadId": "UploadPart", "GET object?uploadId": "ListParts",
	"POST object?uploadId": "CompleteMultipartUpload", "DELETE object?uploadId": "AbortMultipartUpload",
})

// withS3Settings adds the settings of buckets and objects, whose operations are Get, Put and perhaps Delete with a noun.
func withS3Settings(operations map[string]string) map[string]string {
	deletable := map[string]string{
		"bucket?cors": "BucketCors", "bucket?encryption": "BucketEncryption", "bucket?ownershipControls": "BucketOwnershipControls",
		"bucket?policy": "BucketPolicy", "bucket?publicAccessBlock": "PublicAccessBlock", "bucket?replication": "BucketReplication",
		"bucket?tagging": "BucketTagging", "bucket?website": "BucketWebsite", "object?tagging": "ObjectTagging",
	}
	settings := map[string]string{
		"bucket?accelerate": "BucketAccelerateConfiguration", "bucket?acl": "BucketAcl", "bucket?lifecycle": "BucketLifecycleConfiguration",
		"bucket?logging": "BucketLogging", "bucket?notification": "BucketNotificationConfiguration", "bucket?object-lock": "ObjectLockConfiguration",
		"bucket?requestPayment": "BucketRequestPayment", "bucket?versioning": "BucketVersioning",
		"object?acl": "ObjectAcl", "object?legal-hold": "ObjectLegalHold", "object?retention": "ObjectRetention",
	}
	for key, noun := range deletable {
		settings[key], operations["DELETE "+key] = noun, "Delete"+noun
	}
	for key, noun := range settings {
		operations["GET "+key], operations["PUT "+key] = "Get"+noun, "Put"+noun
	}
	return operations
}

// s3Copies names the operations that have the header X-Amz-Copy-Source.
var s3Copies = map[string]string{"PutObject": "CopyObject", "UploadPart": "UploadPartCopy"}

var s3Includes = map[string][]string{
	"CompleteMultipartUpload": {"s3:PutObject"}, "CopyObject": {"s3:PutObject", "s3:GetObject"}, "UploadPartCopy": {"s3:GetObject"},
	"DeleteObjects": {"s3:DeleteObject"}, "RenameObject": {"s3:PutObject", "s3:DeleteObject"},
	"ListObjectsV2": {"s3:ListObjects"}, "ListObjects": {"s3:ListObjectsV2"}, "ListObjectVersions": {"s3:ListObjects", "s3:ListObjectsV2"},
}

var (
	// s3Argument matches the parameters that select no operation. Any other parameter might.
	s3Argument = regexp.MustCompile(`^(x-id|versionId|prefix|delimiter|encoding-type|fetch-owner|start-after|continuation-token|bucket-region|` +
		`max-(keys|parts|uploads|buckets)|((key|version-id|upload-id|part-number)-)?marker|response-[a-z-]+)$`)
	s3PartNumber = regexp.MustCompile(`^[1-9][0-9]{0,4}$`)
	s3UploadID   = regexp.MustCompile(`^[!-~]+$`)
)

func s3Names() []string {
	names := slices.Concat(slices.Collect(maps.Values(s3Operations)), slices.Collect(maps.Values(s3Copies)))
	for i := range names {
		names[i] = "s3:" + names[i]
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (a API) describeS3(call approvals.Call, r reading) Operation {
	bucket, key := a.s3Target(r)
	level := "object"
	switch {
	case bucket == "":
		level = "/" + key
	case key == "":
		level = "bucket"
	}
	selector, certain := s3Selector(r.QueryAlone())
	action := s3Operations[call.Method+" "+level+selector]
	if present(r.Headers().Get("x-amz-copy-source")) {
		action = s3Copies[action]
	}
	if action == "" || !certain {
		return Operation{AnyOf: "s3:"}
	}
	op := Operation{Name: "s3:" + action, Includes: s3Includes[action], Reads: isGetOrHead(call.Method), Action: sentence(action)}
	switch {
	case key != "":
		op.Object.Value, op.Place = key, bucket
	case strings.Contains(action, "Bucket"):
		op.Object.Value = bucket
	default:
		op.Place = bucket
	}
	if action == "CopyObject" {
		op.Object.Label = "to"
	}
	return op
}

// s3Target returns the bucket and the key that a call names. The base URL may hold the bucket, and a part of the key.
func (a API) s3Target(r reading) (bucket, key string) {
	path := slices.Concat(a.basePath(), r.path)
	if a.BaseURL != nil {
		if endpoint, _ := ParseAWSHost(a.BaseURL.Hostname()); endpoint.Resource != "" {
			path = slices.Insert(path, 0, endpoint.Resource)
		}
	}
	bucket, key, _ = strings.Cut(strings.Join(path, "/"), "/")
	return bucket, key
}

// s3Selector returns the parameters that select an operation, such as "?partNumber&uploadId". It returns false if a
// server could read them differently. Some servers ignore an empty upload id, and then replace or delete the object.
func s3Selector(query request.Value) (string, bool) {
	names, err := query.Names()
	if err != nil {
		return "", false
	}
	var selectors []string
	for _, name := range names {
		v := query.Get(name)
		switch {
		case v.Kind() != request.String,
			name == "uploadId" && !s3UploadID.MatchString(v.Text()),
			name == "partNumber" && !s3PartNumber.MatchString(v.Text()):
			return "", false
		case !s3Argument.MatchString(name):
			selectors = append(selectors, name)
		}
	}
	if len(selectors) == 0 {
		return "", true
	}
	slices.Sort(selectors)
	return "?" + strings.Join(selectors, "&"), !slices.ContainsFunc(selectors, func(name string) bool { return strings.Contains(name, "&") })
}
