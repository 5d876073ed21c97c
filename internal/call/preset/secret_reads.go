package preset

import "strings"

// awsChecked lists the services whose reads the starter rules allow. TestBotocoreModelsServer checks that none of those
// reads returns a secret, except the ones in awsSecretReads.
var awsChecked = strings.Fields(`acm autoscaling cloudformation dynamodb ec2 ecr elasticache elasticloadbalancing iam kinesis kms logs
	monitoring s3 secretsmanager sns sqs ssm sts`)

// awsSecretReads lists, by service, the reads whose response can hold a secret. It is complete only for awsChecked.
var awsSecretReads = map[string]string{
	"autoscaling": "DescribeLaunchConfigurations",
	"cognito-idp": "DescribeUserPoolClient DescribeIdentityProvider GetIdentityProviderByIdentifier ListUserPoolClientSecrets",
	"ec2": `GetPasswordData DescribeInstanceAttribute DescribeLaunchTemplateVersions GetLaunchTemplateData DescribeSpotFleetRequests
		DescribeSpotInstanceRequests DescribeVpnConnections GetVpnConnectionDeviceSampleConfiguration DescribeVerifiedAccessTrustProviders
		DescribeBundleTasks DescribeConversionTasks DescribeImport*Tasks GetInstanceUefiData`,
	"elasticloadbalancing": "DescribeListeners DescribeRules",
	"glue":                 "GetConnection*",
	"iam":                  "ListVirtualMFADevices",
	"lightsail":            "GetRelationalDatabaseMasterUserPassword",
	"secretsmanager":       "GetSecretValue BatchGetSecretValue GetRandomPassword",
	"ssm": `GetParameter* DescribeAssociation ListAssociationVersions ListCommands GetPatchBaseline DescribeMaintenanceWindow*Task*
		GetMaintenanceWindow*Task*`,
	"storagegateway": "DescribeChapCredentials",
}

// presetSecretReads lists the operations of the other presets whose response can hold a secret.
var presetSecretReads = map[string][]string{
	"kubernetes": {"* secrets"}, // a write and a dry run return the Secret too
	"github":     {"secretScanning.alerts", "runnerDownloads.list"},
	"gitlab": {
		"variables.show", "triggerTokens.show", "secureFiles.download", "terraformState.show", "applicationSettings.show", "integrations.show",
	},
	"stripe":    {"issuing.cards.retrieve", "apps.secrets.find", "clientSecrets.read"},
	"anthropic": {"environments.work.poll"},
}

// secretReads returns the operations that can return a secret.
func (s Starter) secretReads() (out []string) {
	for action := range strings.FieldsSeq(awsSecretReads[s.Service]) {
		out = append(out, s.Service+":"+action)
	}
	return append(out, presetSecretReads[s.Preset]...)
}
