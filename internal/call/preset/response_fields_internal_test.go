package preset

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"countersign/approvals"
)

// sample is a write and its response. The zero value is an empty POST that gets an empty 200 without a preset.
type sample struct {
	preset, method, target, sent, awsTarget string
	status                                  int
	header, body, condition                 string
	tooLarge, brokeOff                      bool
}

func (s sample) exchange() Exchange {
	path, query, _ := strings.Cut(cmp.Or(s.target, "/things"), "?")
	call := approvals.Call{Method: cmp.Or(s.method, "POST"), Path: path, Query: query, Body: []byte(s.sent)}
	media := "application/x-www-form-urlencoded"
	if strings.HasPrefix(s.sent, "{") {
		media = "application/json"
	}
	call.Headers = []approvals.Header{{Name: "Content-Type", Value: media}, {Name: "X-Amz-Target", Value: s.awsTarget}}
	name, value, _ := strings.Cut(s.header, ": ")
	r := approvals.Result{Headers: []approvals.Header{{Name: name, Value: value}}, Body: []byte(s.body)}
	r.Status, r.Truncated = cmp.Or(s.status, 200), s.tooLarge || s.brokeOff
	return Exchange{Call: call, Path: strings.Split(path[1:], "/"), Response: r, BrokeOff: s.brokeOff, Condition: s.condition}
}

func checkSamples(t *testing.T, inDoubt bool, samples map[string]sample) {
	t.Helper()
	for name, s := range samples {
		failure, inconclusive := API{Preset: s.preset}.MutationFailure(s.exchange())
		assert.Equal(t, []bool{inDoubt, inDoubt}, []bool{failure != "", inconclusive}, "%s: %s", name, failure)
		for s.brokeOff = true; s.body != ""; s.body = s.body[:len(s.body)-1] { // a body can end anywhere
			assert.NotPanics(t, func() { API{Preset: s.preset}.MutationFailure(s.exchange()) }, name)
		}
	}
}

const (
	aMutation = `{"query":"mutation { pay { id } }"}`
	soapStart = `<?xml version="1.0" encoding="ISO-8859-1"?><s:Envelope xmlns:s="urn:soap"><s:Header><Status>error</Status></s:Header><s:Body>`
	soapEnd   = `</s:Body></s:Envelope>`
	multipart = "Content-Type: multipart/mixed; boundary=b"
)

func TestReportedFailureIsInDoubt(t *testing.T) {
	t.Parallel()
	checkSamples(t, true, map[string]sample{
		"Slack":                 {body: `{"ok":false,"error":"channel_not_found"}`},
		"ok after other fields": {method: "DELETE", body: "\uFEFF \n" + `{"a":{"ok":true},"b":[1],"ok" : false}`},
		"a message alone":       {body: `{"errorMessage":"boom"}`},
		"a sign-in page":        {sent: `{"amount":5}`, body: `<!DOCTYPE html><html><body>Please sign in</body></html>`},
		"Cloudflare":            {body: `{"result":null,"success":false}`},
		"Stripe":                {preset: "stripe", sent: "description=failed", body: `{"id":"re_1","status":"failed"}`},
		"JSend":                 {body: `{"status":"error","message":"no"}`},
		"PayPal":                {status: 201, body: `{"id":"1","status":"DECLINED"}`},
		"Adyen":                 {body: `{"pspReference":"1","resultCode":"Refused"}`},
		"Paystack":              {body: `{"status":false}`},
		"status as a number":    {body: `{"statusCode":500}`},
		"WeChat":                {body: `{"errcode":40013}`},
		"error object":          {body: `{"error":{"code":0,"message":"no"}}`},
		"JSON-RPC":              {body: `{"jsonrpc":"2.0","id":1,"error":{"code":-32000,"message":"no"}}`},
		"JSON-RPC batch":        {body: `[{"jsonrpc":"2.0","result":1},{"jsonrpc":"2.0","error":{"code":1}}]`},
		"Elasticsearch bulk":    {body: `{"took":3,"errors":true,"items":[]}`},
		"delete by query":       {body: `{"deleted":1,"failures":[{}]}`},
		"BigQuery":              {body: `{"insertErrors":[{"index":0}]}`},
		"CouchDB":               {status: 201, body: `[{"ok":true},{"id":"a","error":"conflict"}]`},
		"Salesforce":            {body: `{"compositeResponse":[{"httpStatusCode":201},{"httpStatusCode":400}]}`},
		"OData in JSON":         {body: `{"responses":[{"id":"1","status":204},{"id":"2","status":424}]}`},
		"multipart batch":       {header: multipart, body: "--b\r\n\r\nHTTP/1.1 204 No Content\r\n--b\r\n\r\nHTTP/1.1 404 Not Found\r\n--b--"},
		"Docker":                {body: `{"status":"Pushing"}` + "\r\n" + `{"errorDetail":{},"error":"denied"}`},
		"207 with a failure":    {status: 207, body: `{"value":[{"status":true},{"status":false}]}`},
		"207 of unknown shape":  {status: 207, body: `{"items":[{"state":"conflict"}]}`},
		"WebDAV":                {status: 207, body: `<d:multistatus xmlns:d="DAV:"><d:response><d:status>HTTP/1.1 423 Locked</d:status></d:response></d:multistatus>`},
		"SOAP":                  {body: soapStart + `<s:Fault><faultcode>s:Server</faultcode></s:Fault>` + soapEnd},
		"SOAP result":           {body: soapStart + `<createResponse><result><success>false</success></result></createResponse>` + soapEnd},
		"XML-RPC":               {body: `<methodResponse><fault><value><struct/></value></fault></methodResponse>`},
		"XML-RPC multicall":     {body: `<methodResponse><params><member><name>faultCode</name></member></params></methodResponse>`},
		"XML error":             {body: `<Error><Code>InternalError</Code></Error>`},
		"PayPal NVP":            {body: `TIMESTAMP=1&ACK=Failure&VERSION=2`},
		"gRPC":                  {header: "Grpc-Status: 7"},
		"gRPC-Web":              {header: "Content-Type: application/grpc-web+proto", body: "\x80\x00\x00\x00\x10grpc-status: 13\r\n"},
		"Lambda":                {header: "X-Amz-Function-Error: Unhandled", body: `{}`},
		"SQS":                   {body: `{"Successful":[{"Id":"a"}],"Failed":[{"Id":"b"}]}`},
		"SQS in XML":            {body: `<SendMessageBatchResponse><SendMessageBatchResult><BatchResultErrorEntry><Id>b</Id></BatchResultErrorEntry></SendMessageBatchResult></SendMessageBatchResponse>`},
		"SNS":                   {body: `<PublishBatchResponse><PublishBatchResult><Failed><member/></Failed></PublishBatchResult></PublishBatchResponse>`},
		"EC2":                   {body: `<DeleteFleetsResponse><unsuccessfulFleetDeletionSet><item/></unsuccessfulFleetDeletionSet></DeleteFleetsResponse>`},
		"DynamoDB":              {awsTarget: "DynamoDB_20120810.BatchWriteItem", body: `{"UnprocessedItems":{"t":[{}]}}`},
		"Kinesis":               {body: `{"FailedRecordCount":1,"Records":[]}`},
		"Kinesis in CBOR":       {header: "Content-Type: application/x-amz-cbor-1.1", body: "\xbfqFailedRecordCount\x02\xff"},
		"Bedrock stream":        {header: "Content-Type: application/vnd.amazon.eventstream", body: "\x00\x0d:message-type\x07\x00\x09exception"},
		"GraphQL":               {target: "/api", sent: aMutation, body: `{"data":null,"errors":[{}]}`},
		"persisted GraphQL":     {target: "/graphql/", sent: `{"id":"1"}`, body: `{"errors":[{}]}`},
		"Shopify":               {target: "/admin/graphql.json", sent: aMutation, body: `{"data":{"pay":{"userErrors":[{}]}}}`},
		"Linear":                {target: "/graphql", sent: aMutation, body: `{"data":{"pay":{"success":false}}}`},
		"Flutterwave":           {body: `{"status":"success","data":{"id":1,"meta":{},"status":"FAILED"}}`},
		"Authorize.Net":         {body: `{"messages":{"resultCode":"Error","message":[{"code":"E00027"}]}}`},
		"PayPal payout":         {status: 201, body: `{"status":"DENIED"}`},
		"problem document":      {header: "Content-Type: application/problem+json", body: `{"title":"no funds"}`},
		"attribute":             {body: `<rsp stat="fail"><err code="1"/></rsp>`},
		"PHP":                   {sent: `{"amount":5}`, header: "Content-Type: text/html", body: "<br />\n<b>Fatal error</b>: Uncaught"},
		"not what was set":      {sent: `{"status":"paid"}`, body: `{"status":"failed"}`},
	})
}

func TestOrdinaryResponseSucceeds(t *testing.T) {
	t.Parallel()
	checkSamples(t, false, map[string]sample{
		"empty":                 {status: 204},
		"text":                  {body: "error: none of your business"},
		"web page":              {body: `<!DOCTYPE html><html><error>x</error></html>`},
		"not JSON":              {body: `[INFO] done`},
		"blank errors":          {body: `{"ok":true,"success":true,"error":null,"errors":[ ],"errcode":0,"error_code":"","failed":0,"Failed":[],"UnprocessedItems":{}}`},
		"placeholder":           {body: `{"error":{"code":null,"message":""},"errors":{"name":[]}}`},
		"error that is ok":      {body: `{"error":{"code":"ok","log_id":"1"}}`},
		"nested":                {body: `{"data":{"ok":false,"last":{"status":"failed"}},"items":[{"error":"x"}],"status":{"phase":"Failed"}}`},
		"updated record":        {method: "PATCH", body: `{"data":{"status":"failed"}}`},
		"record that was set":   {sent: `{"status":"failed"}`, body: `{"data":{"status":"failed"}}`},
		"record that was found": {target: "/jobs/find", body: `{"data":{"status":"failed"}}`},
		"logged status":         {body: `{"data":{"status":500,"result":false}}`},
		"attribute":             {body: `<rsp stat="ok"><job status="failed"/></rsp>`},
		"in a string":           {body: `{"text":"\"ok\":false"}`},
		"pending":               {preset: "stripe", body: `{"status":"pending","failure_code":null,"last_payment_error":{"code":"x"}}`},
		"similar names":         {body: `{"failed_logins":3,"failed_at":"today","ignore_errors":true,"max_failures":2,"code":"404"}`},
		"JSON-RPC":              {body: `{"jsonrpc":"2.0","id":1,"result":false,"error":null}`},
		"Elasticsearch bulk":    {body: `{"errors":false,"items":[{"index":{"status":201}}]}`},
		"batch":                 {body: `{"responses":[{"status":201},{"status":204}]}`},
		"207":                   {status: 207, body: `{"value":[{"status":true,"statusCode":201}]}`},
		"WebDAV":                {status: 207, body: `<multistatus><response><status>HTTP/1.1 200 OK</status></response></multistatus>`},
		"multipart batch":       {header: multipart, body: "--b\r\n\r\nHTTP/1.1 200 OK\r\n\r\n{\"a\":\"HTTP/1.1 404\"}\r\n--b--"},
		"SOAP":                  {body: soapStart + `<payResponse><order><status>failed</status></order><Errors/></payResponse>` + soapEnd},
		"SNS":                   {body: "<PublishBatchResponse><PublishBatchResult><Failed>\n</Failed></PublishBatchResult></PublishBatchResponse>"},
		"gRPC":                  {header: "Grpc-Status: 0"},
		"Kinesis in CBOR":       {header: "Content-Type: application/x-amz-cbor-1.1", body: "\xbfqFailedRecordCount\x00\xff"},
		"listed 404":            {method: "DELETE", status: 404, body: `{"error":"not found"}`},
		"GET":                   {method: "GET", body: `{"ok":false,"status":"failed"}`},
		"GraphQL query":         {target: "/graphql", sent: `{"query":"{ mutations }"}`, body: `{"errors":[{}]}`},
		"query elsewhere":       {sent: `{"query":"query { a }"}`, body: `{"errors":[{}]}`},
		"GraphQL mutation":      {target: "/graphql", sent: aMutation, body: `{"data":{"pay":{"userErrors":[],"status":"failed"}}}`},
		"AWS read":              {awsTarget: "DynamoDB_20120810.BatchGetItem", body: `{"UnprocessedKeys":{"t":{}}}`},
		"AWS read in XML":       {sent: "Action=DescribeX&Version=1", body: `<R><status>failed</status></R>`},
		"search":                {target: "/jobs/search", body: `{"results":[{"status":"failed"}]}`},
		"status that was set":   {method: "PATCH", sent: `{"status":"failed"}`, body: `{"id":1,"status":"failed"}`},
		"GitLab commit state":   {preset: "gitlab", target: "/statuses/1?state=failed", status: 201, body: `{"status":"failed"}`},
		"record of an error":    {sent: `{"error":"disk full","ok":false}`, body: `{"id":1,"error":"disk full","ok":false}`},
		"set in XML":            {sent: `<job><status>failed</status></job>`, body: `<job><status>failed</status></job>`},
		"rejection":             {target: "/claims/1/reject", body: `{"status":"rejected"}`},
	})
}

func TestRefusalIsInDoubtIfItDoesNotProveThatNothingHappened(t *testing.T) {
	t.Parallel()
	for want, samples := range map[bool][]sample{
		true: {
			{status: 408},
			{status: 499},
			{status: 409, body: `{"error":{"code":"idempotency_key_in_use"}}`},
			{status: 400, body: `{"error":{"type":"idempotency_error"}}`},
			{status: 422, body: `{"title":"Idempotency-Key is already used"}`},
			{status: 422, body: `{"details":[{"issue":"DUPLICATE_REQUEST_ID"}]}`},
			{status: 409, body: `{"updated": 3, "deleted": 0, "version_conflicts": 2}`},
			{status: 400, body: `{"error":"partial write: field type conflict"}`},
			{status: 400, body: `{"results":[{"status":201},{"status":400}]}`},
		},
		false: {
			{status: 409, body: `{"reason":"AlreadyExists","updated":1700000000}`},
			{status: 409, body: `{"updated":0,"deleted":0,"version_conflicts":2}`},
			{status: 400, body: `{"error":{"code":200},"status":2001}`},
			{status: 422, sent: `{"idempotency_key":"a"}`, body: `{"missing":"amount","input":{"idempotency_key":"a"}}`},
			{status: 429, body: `retry with the same idempotency key`},
			{status: 404},
		},
	} {
		for _, s := range samples {
			e := s.exchange()
			assert.Equal(t, want, RefusalMayHideEffect(e.Call, e.Response), "%+v", s)
		}
	}
}

func TestTruncatedResponseIsInDoubtIfItsReportMayBeMissing(t *testing.T) {
	t.Parallel()
	checkSamples(t, true, map[string]sample{
		"failure at the start": {tooLarge: true, body: `{"errors":true,"items":[{"ind`},
		"within the errors":    {tooLarge: true, body: `{"errors":[{"mess`},
		"within an error text": {tooLarge: true, body: `{"error":"a long tra`},
		"within a fault":       {tooLarge: true, body: soapStart + `<s:Fault><detail>a long`},
		"within a batch":       {tooLarge: true, body: `{"responses":[{"status":200},{"sta`},
		"JSON-RPC batch":       {tooLarge: true, body: `[{"jsonrpc":"2.0","result":"a long`},
		"JSON stream":          {tooLarge: true, body: `{"stream":"a"}{"stream":"b"}`},
		"AWS batch":            {tooLarge: true, awsTarget: "AmazonSQS.SendMessageBatch", body: `{"Successful":[`},
		"multipart batch":      {tooLarge: true, header: multipart, body: "--b\r\n\r\nHTTP/1.1 200 OK"},
		"GraphQL":              {tooLarge: true, sent: aMutation, body: `{"data":{`},
		"Stripe":               {tooLarge: true, preset: "stripe", body: `{"id":"re_1",`},
		"broke off":            {brokeOff: true, body: `{"ok":fa`},
		"broke off at once":    {brokeOff: true, header: "Content-Type: application/json"},
	})
	checkSamples(t, false, map[string]sample{
		"embeddings":         {tooLarge: true, body: `{"data":[{"embedding":[0.1,`},
		"rows":               {tooLarge: true, body: `[{"id":1},{"id"`},
		"Elasticsearch bulk": {tooLarge: true, body: `{"errors":false,"items":[{"index":{"status":201}},`},
		"JSON-RPC":           {tooLarge: true, body: `{"jsonrpc":"2.0","result":"a long`},
		"AWS read":           {tooLarge: true, awsTarget: "DynamoDB_20120810.BatchGetItem", body: `{"Responses":{`},
		"created":            {brokeOff: true, status: 201, body: `{"id":`},
		"whole document":     {brokeOff: true, body: `{"id":1}`},
		"audio":              {brokeOff: true, header: "Content-Type: audio/mpeg", body: "ID3"},
	})
}

func TestConditionReplacesOnlyConventions(t *testing.T) {
	t.Parallel()
	const unrelated = "response.status == 200"
	checkSamples(t, false, map[string]sample{
		"ok":          {condition: unrelated, body: `{"ok":false}`},
		"its error":   {condition: "response.body.ok", body: `{"error":"no","ok":false}`},
		"its errors":  {condition: "response.body.success", body: `{"success":false,"errors":[{}]}`},
		"status":      {condition: unrelated, body: `{"status":"failed"}`},
		"named field": {condition: `response.body.error == "nothing"`, body: `{"error":"nothing"}`},
	})
	checkSamples(t, true, map[string]sample{
		"other field":   {condition: unrelated, body: `{"error":"no"}`},
		"GraphQL":       {condition: "has(response.body.errors)", sent: aMutation, body: `{"errors":[{}]}`},
		"JSON-RPC":      {condition: "has(response.body.error)", body: `{"error":{"code":1},"jsonrpc":"2.0"}`},
		"Elasticsearch": {condition: "response.body.errors", body: `{"errors":true}`},
		"SQS":           {condition: "has(response.body.Failed)", preset: "aws", body: `{"Failed":[{}]}`},
		"OData":         {condition: unrelated, body: `{"responses":[{"status":400}]}`},
		"Lambda":        {condition: unrelated, header: "X-Amz-Function-Error: Unhandled"},
	})
}

func TestOrdinaryResponseAllocatesNothingPerField(t *testing.T) { //nolint:paralleltest // it counts the process's allocations
	allocations := func(fields int) float64 {
		body := `{` + strings.Repeat(`"metadata":{"order":"4711"},`, fields) + `"status":"succeeded"}`
		e := sample{sent: `{"amount":5}`, body: body}.exchange()
		return testing.AllocsPerRun(20, func() { API{}.MutationFailure(e) })
	}
	assert.Less(t, allocations(1000), allocations(10)+10)
}
