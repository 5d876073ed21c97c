package preset

import (
	"regexp"
	"strings"

	"countersign/approvals"
)

const actionInURL = "AWS runs the operation that an Action parameter or X-Amz-Target names, whatever the method; " +
	"send a POST with the parameters in its body, as the SDKs do"

// describeAWS names the calls of S3, and of the services that take every operation as a POST.
func (a API) describeAWS(call approvals.Call, r reading) Operation {
	protocols, known := awsProtocols()[a.Service]
	switch {
	case known && protocols == 0 && a.Service != "s3": // it routes by method and path, and may have its own "action"
		return Operation{}
	case r.QuerySets("Action", "Operation"),
		call.Method != "POST" && (present(r.Headers().Get("x-amz-target")) || protocols != 0 && len(call.Body) > 0):
		return Operation{Refusal: actionInURL}
	case a.Service == "s3":
		return a.describeS3(call, r)
	case !known:
		return Operation{}
	}
	scope := a.Service + ":"
	action := awsAction(protocols, call, r)
	if !awsActionName.MatchString(action) {
		return Operation{AnyOf: scope}
	}
	op := Operation{
		Name: scope + action, Reads: awsRead.MatchString(action) && !awsNotRead.MatchString(action), Action: sentence(action),
	}
	op.Includes = awsIncludes[op.Name]
	members := r.BodyAlone()
	if r.IsForm() {
		members = r.Form()
	}
	for _, o := range awsObjects {
		if o.operations.MatchString(op.Name) {
			op.Object = Detail{Label: o.label, Value: text(members.Get(o.member)), Field: "body." + o.member}
		}
	}
	return op
}

var (
	awsActionName = regexp.MustCompile(`^[A-Z][A-Za-z0-9]{1,99}$`)
	awsTarget     = regexp.MustCompile(`^(?:com\.amazonaws\.[a-z0-9.]+\.)?[\w-]+\.(\w+)$`)
	awsCBORPath   = regexp.MustCompile(`^/service/[\w.-]+/operation/(\w+)$`)
)

// awsAction returns the operation that a call names in exactly one of its service's protocols, or "".
func awsAction(protocols awsProtocol, call approvals.Call, r reading) string {
	if call.Method != "POST" || call.Query != "" {
		return ""
	}
	target, atRoot := r.Headers().Get("x-amz-target"), call.Path == "/" || call.Path == ""
	var found []string
	switch media := r.MediaType(); {
	case protocols&awsJSON != 0 && atRoot && (media == "application/x-amz-json-1.0" || media == "application/x-amz-json-1.1"):
		found = awsTarget.FindStringSubmatch(text(target))
	case present(target):
	case protocols&awsQuery != 0 && atRoot && media == "application/x-www-form-urlencoded" && !present(r.Form().Get("Operation")):
		return text(r.Form().Get("Action"))
	case protocols&awsCBOR != 0 && media == "application/cbor":
		found = awsCBORPath.FindStringSubmatch(call.Path)
	}
	if found == nil {
		return ""
	}
	return found[1]
}

var (
	// awsRead matches the verbs that AWS uses for reads.
	awsRead = regexp.MustCompile(`^((Batch|Transact)?(Get|Describe)|List|Query|Scan|Search|Lookup|Filter)([A-Z]|$)`)
	// awsNotRead matches the operations with such a verb that issue a credential, claim work or send a message.
	awsNotRead = regexp.MustCompile(`^Get(.*(Token|Credentials|Presigned|AccessDetails|VerificationCode|UnlockCode).*|` +
		`Id|ActivityTask|(Compute|Instance)Access|(ThirdParty)?JobDetails|SessionEndpoint|ParametersFor(Im|Ex)port|(Dashboard|Depot)Url|FileUploadURL)$`)
)

var dynamoWrites = []string{"dynamodb:PutItem", "dynamodb:UpdateItem", "dynamodb:DeleteItem"}

// awsIncludes lists the operations that do the work of others.
var awsIncludes = map[string][]string{
	"dynamodb:BatchGetItem":              {"dynamodb:GetItem"},
	"dynamodb:TransactGetItems":          {"dynamodb:GetItem"},
	"dynamodb:BatchWriteItem":            {"dynamodb:PutItem", "dynamodb:DeleteItem"},
	"dynamodb:TransactWriteItems":        dynamoWrites,
	"dynamodb:ExecuteStatement":          append([]string{"dynamodb:GetItem", "dynamodb:Query", "dynamodb:Scan"}, dynamoWrites...),
	"dynamodb:BatchExecuteStatement":     append([]string{"dynamodb:GetItem"}, dynamoWrites...),
	"dynamodb:ExecuteTransaction":        append([]string{"dynamodb:GetItem"}, dynamoWrites...),
	"secretsmanager:BatchGetSecretValue": {"secretsmanager:GetSecretValue"},
	"sqs:DeleteMessageBatch":             {"sqs:DeleteMessage"},
	"sqs:SendMessageBatch":               {"sqs:SendMessage"},
	"ssm:DeleteParameters":               {"ssm:DeleteParameter"},
	"ssm:GetParameters":                  {"ssm:GetParameter"},
	"ssm:GetParametersByPath":            {"ssm:GetParameter"},
}

// awsObjects says which member names the object of an operation. The operations are listed, because a service ignores
// unknown members, and a caller could add one to get a harmless title.
var awsObjects = []struct {
	operations    *regexp.Regexp
	member, label string
}{
	{regexp.MustCompile(`^dynamodb:(Create|Describe|Update|Delete)Table$`), "TableName", ""},
	{regexp.MustCompile(`^dynamodb:(Put|Get|Update|Delete)Item$`), "TableName", "in table"},
	{regexp.MustCompile(`^dynamodb:(Query|Scan)$`), "TableName", "table"},
	{regexp.MustCompile(`^sqs:CreateQueue$`), "QueueName", ""},
	{regexp.MustCompile(`^sqs:(Delete|Purge)Queue$`), "QueueUrl", ""},
	{regexp.MustCompile(`^secretsmanager:((Get|Put)SecretValue|(Describe|Update|Rotate|Delete)Secret)$`), "SecretId", ""},
	{regexp.MustCompile(`^(secretsmanager:CreateSecret|ssm:(Get|Put|Delete)Parameter)$`), "Name", ""},
	{regexp.MustCompile(`^kms:(DisableKey|ScheduleKeyDeletion)$`), "KeyId", ""},
	{regexp.MustCompile(`^iam:(Create|Delete)User$`), "UserName", ""},
	{regexp.MustCompile(`^iam:(Create|Delete)Role$`), "RoleName", ""},
	{regexp.MustCompile(`^cloudformation:(Create|Update|Delete)Stack$`), "StackName", ""},
	{regexp.MustCompile(`^rds:(Create|Modify|Reboot|Delete)DBInstance$`), "DBInstanceIdentifier", ""},
}

var camelWord = regexp.MustCompile(`[A-Z][a-z]+`)

// sentence turns "DeleteDBInstance" into "Delete DB instance".
func sentence(action string) string {
	words := strings.Join(strings.Fields(camelWord.ReplaceAllStringFunc(action, func(word string) string {
		return " " + strings.ToLower(word) + " "
	})), " ")
	return capitalize(words)
}

// capitalize is for ASCII text that is not empty.
func capitalize(word string) string { return strings.ToUpper(word[:1]) + word[1:] }
