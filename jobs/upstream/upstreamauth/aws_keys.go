package upstreamauth

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"

	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
	"countersign/policy"
)

// sessionName identifies Countersign in CloudTrail.
const sessionName = "countersign"

func staticKeys(c *policy.AWSAuth) aws.Credentials {
	return aws.Credentials{AccessKeyID: c.AccessKeyID.Reveal(), SecretAccessKey: c.SecretAccessKey.Reveal(), SessionToken: c.SessionToken.Reveal()}
}

// awsKeys fetches temporary keys from the metadata service, from STS, or from one and then the other.
func (f fetcher) awsKeys(ctx context.Context, c *policy.AWSAuth) (keys aws.Credentials, err error) {
	keys = staticKeys(c)
	if c.MetadataURL != "" {
		keys, err = f.awsMetadata(c).Retrieve(ctx)
	}
	if err == nil && c.Role != "" {
		keys, err = f.assumeRole(ctx, c, keys)
	}
	if err == nil && (!keys.HasKeys() || len(keys.SessionToken) > maxToken || !callcheck.PlainValue(keys.AccessKeyID+keys.SessionToken)) {
		err = errors.New("the response has no usable keys")
	}
	return keys, err
}

func (f fetcher) awsMetadata(c *policy.AWSAuth) aws.CredentialsProvider {
	client := f.metadataClient(c.MetadataURL)
	if !c.ContainerPath.IsZero() {
		return endpointcreds.New(c.MetadataURL+c.ContainerPath.Reveal(), func(o *endpointcreds.Options) {
			o.HTTPClient, o.Retryer, o.AuthorizationToken = client, aws.NopRetryer{}, c.ContainerToken.Reveal()
		})
	}
	return ec2rolecreds.New(func(o *ec2rolecreds.Options) {
		o.Client = imds.New(imds.Options{
			Endpoint: c.MetadataURL, HTTPClient: client, Retryer: aws.NopRetryer{},
			ClientEnableState: imds.ClientEnabled, EnableFallback: aws.FalseTernary, // IMDSv2 only
		})
	})
}

// assumeRole exchanges the web identity token, or else the keys, for keys of the role.
func (f fetcher) assumeRole(ctx context.Context, c *policy.AWSAuth, keys aws.Credentials) (aws.Credentials, error) {
	options := sts.Options{Region: c.Region, BaseEndpoint: &c.STSURL, HTTPClient: f.client(c.STSURL), Retryer: aws.NopRetryer{}}
	if !c.WebIdentityToken.IsZero() {
		out, err := sts.New(options).AssumeRoleWithWebIdentity(ctx, &sts.AssumeRoleWithWebIdentityInput{
			RoleArn: &c.Role, RoleSessionName: new(sessionName), WebIdentityToken: new(c.WebIdentityToken.Reveal()),
		})
		if err != nil {
			return aws.Credentials{}, err
		}
		return roleKeys(out.Credentials), nil
	}
	options.Credentials = credentials.StaticCredentialsProvider{Value: keys}
	input := &sts.AssumeRoleInput{RoleArn: &c.Role, RoleSessionName: new(sessionName)}
	if c.ExternalID != "" {
		input.ExternalId = &c.ExternalID
	}
	out, err := sts.New(options).AssumeRole(ctx, input)
	if err != nil { // STS may quote the session token, which came from the metadata service
		return aws.Credentials{}, errors.New(egress.Scrub(reason(err), secrets(keys.SecretAccessKey, keys.SessionToken)...))
	}
	return roleKeys(out.Credentials), nil
}

func roleKeys(c *types.Credentials) aws.Credentials {
	if c == nil {
		return aws.Credentials{}
	}
	return aws.Credentials{
		AccessKeyID: aws.ToString(c.AccessKeyId), SecretAccessKey: aws.ToString(c.SecretAccessKey),
		SessionToken: aws.ToString(c.SessionToken), Expires: aws.ToTime(c.Expiration),
	}
}
