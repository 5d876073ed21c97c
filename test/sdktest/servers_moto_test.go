//go:build servers

package sdktest_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMotoServer(t *testing.T) { //nolint:paralleltest // the subtests share one server
	s, port := newSite(t), freePort(t)
	server := "http://127.0.0.1:" + port
	launch(t, "moto_server", func() bool { return responds(t, server+"/moto-api/", http.StatusOK) }, "--host", "127.0.0.1", "--port", port)
	s.server.Env = append(s.server.Env, "AWS_ACCESS_KEY_ID="+s3AccessKey, "AWS_SECRET_ACCESS_KEY="+upstreamSecret)
	s.setUp(t, "aws")
	for _, service := range []string{"dynamodb", "ec2", "appconfig"} {
		s.env = append(s.env, "AWS_ENDPOINT_URL_"+strings.ToUpper(service)+"=https://"+publicHost+"/proxy/"+service)
	}
	direct := "AWS_ACCESS_KEY_ID=" + s3AccessKey + " aws --output text --endpoint-url " + server

	scratch := `{name: scratch, match: {operation: "dynamodb:Delete*", when: 'body.TableName == "scratch"'}, action: allow}`
	s.with(t, "RuleTellsTwoTablesApart", install{recipe: "aws", service: "dynamodb", server: server, rules: []string{scratch}}, func(t *testing.T) {
		s.run(t, "for table in scratch orders; do "+direct+" dynamodb create-table --table-name $table --billing-mode PAY_PER_REQUEST"+
			" --key-schema AttributeName=id,KeyType=HASH --attribute-definitions AttributeName=id,AttributeType=S; done")
		s.costs(t, 0, "aws dynamodb describe-table --table-name orders; aws dynamodb delete-table --table-name scratch")
		s.denied(t, "aws dynamodb delete-table --table-name orders")
		require.Equal(t, "orders", s.run(t, direct+" dynamodb list-tables --query TableNames"))
	})

	s.with(t, "SignedHeadersArrive", install{recipe: "aws", service: "appconfig", server: server}, func(t *testing.T) {
		ids := "--application-id " + s.run(t, direct+" appconfig create-application --name shop --query Id")
		ids += " --configuration-profile-id " + s.run(t, direct+" appconfig create-configuration-profile --name flags --location-uri hosted --query Id "+ids)
		cards, output := s.costs(t, 1, "aws appconfig create-hosted-configuration-version "+ids+
			" --content e30= --content-type application/json --description second-try --latest-version-number 0 flags.json")
		require.Contains(t, cards[0].text, "Latest-Version-Number")
		require.Contains(t, output, `"Description": "second-try"`)
		require.Contains(t, output, `"VersionNumber": 1`)
	})

	s.forEachLateApproval(t, "RepeatedRunInstancesLaunchesOne", install{recipe: "aws", service: "ec2", server: server}, func(t *testing.T, late string) {
		launch := "aws ec2 run-instances --image-id ami-12c6146b --output text --query 'Instances[].InstanceId'" +
			" --tag-specifications 'ResourceType=instance,Tags=[{Key=test,Value=" + late + "}]'"
		running := direct + " ec2 describe-instances --filters Name=tag:test,Values=" + late + " --query 'Reservations[].Instances[].InstanceId'"
		for range 2 { // each run has a ClientToken of its own
			require.Contains(t, s.fail(t, launch), "still waiting")
		}
		require.Len(t, s.newPending(t), 1)
		id := s.nextCard(t).ticket
		s.decideTicket(t, id, "approve", "fine")
		if late == "send" {
			s.awaitState(t, id, "succeeded")
			require.Contains(t, s.fail(t, launch), id, "a repeat gets no old success")
			require.Len(t, strings.Fields(s.run(t, running)), 1)
			return
		}
		instance := s.run(t, launch)
		require.Equal(t, instance, s.run(t, running))

		require.Contains(t, s.fail(t, launch), "still waiting", "one instance is not two successes")
		s.decideTicket(t, s.nextCard(t).ticket, "deny", "one is enough")
		require.Equal(t, instance, s.run(t, running))
	})
}
