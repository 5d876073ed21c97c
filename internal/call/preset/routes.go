package preset

var gitOperations = []string{"git.fetch", "git.push"}

// restAPIs lists the calls that rules most often single out, under the names that the vendors' SDKs use. Of two routes
// that match, the first counts.
var restAPIs = map[string]restAPI{
	"stripe": {root: []string{"v1"}, routes: routes(`
		POST   /refunds                       refunds.create          Create refund
		POST   /charges/{id}/refunds          refunds.create          Refund charge {id}
		POST   /charges/{id}/refund           refunds.create          Refund charge {id}
		POST   /charges                       charges.create          Create charge
		POST   /payment_intents               paymentIntents.create   Create payment intent
		POST   /payment_intents/{id}/confirm  paymentIntents.confirm  Confirm payment intent {id}
		POST   /payment_intents/{id}/capture  paymentIntents.capture  Capture payment intent {id}
		POST   /payment_intents/{id}/cancel   paymentIntents.cancel   Cancel payment intent {id}
		POST   /payouts                       payouts.create          Create payout
		POST   /transfers                     transfers.create        Create transfer
		POST   /coupons                       coupons.create          Create coupon
		POST   /customers                     customers.create        Create customer
		POST   /customers/{id}                customers.update        Update customer {id}
		DELETE /customers/{id}                customers.del           Delete customer {id}
		DELETE /subscriptions/{id}            subscriptions.cancel    Cancel subscription {id}
		DELETE /customers/{c}/subscriptions/{id} subscriptions.cancel Cancel subscription {id}
		POST   /invoices/create_preview       invoices.createPreview  reads
		GET    /apps/secrets/{rest...}        apps.secrets.find       Read app secrets
		GET    /issuing/cards/{id}            issuing.cards.retrieve  Read card {id}
		GET    /payment_intents/{rest...}     clientSecrets.read      Read payment intents and their client secrets
		GET    /setup_intents/{rest...}       clientSecrets.read      Read setup intents and their client secrets
		GET    /sources/{rest...}             clientSecrets.read      Read a source and its client secret
		GET    /customers/{id}/sources/{rest...} clientSecrets.read   Read the sources of {id} and their client secrets
		GET    /{product}/sessions            clientSecrets.read      Read sessions and their client secrets
		GET    /{product}/sessions/{id}       clientSecrets.read      Read session {id} and its client secret
		GET    /identity/verification_sessions/{rest...} clientSecrets.read Read verification sessions and their client secrets
		GET    /events/{rest...}              clientSecrets.read      Read events, which can have client secrets`)},

	// {repo} is owner/name or an id. GitHub accepts a POST in place of a PATCH.
	"github": {root: []string{"api", "v3"}, others: append([]string{"graphql.query", "graphql.mutation"}, gitOperations...), routes: routes(`
		DELETE     /repos/{repo}                           repos.delete                     Delete repository {repo}
		PATCH,POST /repos/{repo}                           repos.update                     Update repository {repo}
		POST       /repos/{repo}/transfer                  repos.transfer                   Transfer repository {repo}
		PUT        /repos/{repo}/collaborators/{user}      repos.addCollaborator            Add collaborator {user} to {repo}
		PUT        /repos/{repo}/contents/{path...}        repos.createOrUpdateFileContents Write file {path} in {repo}
		DELETE     /repos/{repo}/contents/{path...}        repos.deleteFile                 Delete file {path} in {repo}
		POST       /repos/{repo}/releases                  repos.createRelease              Create release in {repo}
		DELETE     /repos/{repo}/git/refs/{ref...}         git.deleteRef                    Delete {ref} in {repo}
		PATCH,POST /repos/{repo}/git/refs/{ref}/{name...}  git.updateRef                    Move {ref}/{name} in {repo}
		POST       /repos/{repo}/issues                    issues.create                    Create issue in {repo}
		POST       /repos/{repo}/issues/{n}/comments       issues.createComment             Comment on #{n} in {repo}
		POST       /repos/{repo}/pulls                     pulls.create                     Create pull request in {repo}
		PUT        /repos/{repo}/pulls/{n}/merge           pulls.merge                      Merge pull request #{n} in {repo}
		POST       /repos/{repo}/actions/workflows/{id}/dispatches actions.createWorkflowDispatch Run workflow {id} in {repo}
		PUT        /repos/{repo}/actions/secrets/{name}    actions.createOrUpdateRepoSecret Set secret {name} in {repo}
		GET        /{kind}/{owner}/secret-scanning/alerts/{rest...} secretScanning.alerts   Read leaked secrets of {owner}
		GET        /{kind}/{owner}/actions/runners/downloads runnerDownloads.list           Read runner download tokens of {owner}
		POST       /markdown                               markdown.render                  reads`)},

	"gitlab": {root: []string{"api", "v4"}, others: gitOperations, routes: routes(`
		DELETE /projects/{id}                                    projects.remove         Delete project {id}
		PUT    /projects/{id}                                    projects.edit           Update project {id}
		DELETE /groups/{id}                                      groups.remove           Delete group {id}
		DELETE /projects/{id}/repository/branches/{name...}      branches.remove         Delete branch {name} in project {id}
		POST   /projects/{id}/issues                             issues.create           Create issue in project {id}
		POST   /projects/{id}/merge_requests                     mergeRequests.create    Create merge request in project {id}
		PUT    /projects/{id}/merge_requests/{n}/merge           mergeRequests.merge     Merge !{n} in project {id}
		POST   /projects/{id}/pipeline                           pipelines.create        Run pipeline in project {id}
		GET    /{kind}/{id}/variables/{rest...}                  variables.show          Read CI variables of {kind}/{id}
		GET    /projects/{id}/pipelines/{n}/variables            variables.show          Read variables of pipeline {n} in project {id}
		GET    /projects/{id}/pipeline_schedules/{n}             variables.show          Read schedule {n} and its variables in project {id}
		GET    /projects/{id}/pipeline_schedules/{n}/variables/{rest...} variables.show  Read variables of schedule {n} in project {id}
		GET    /projects/{id}/triggers/{rest...}                 triggerTokens.show      Read trigger tokens of project {id}
		GET    /projects/{id}/secure_files/{n}/download          secureFiles.download    Download secure file {n} of project {id}
		GET    /projects/{id}/terraform/state/{name...}          terraformState.show     Read Terraform state {name} of project {id}
		GET    /application/settings                             applicationSettings.show Read the instance's settings and keys
		GET    /{kind}/{id}/integrations/{name}                  integrations.show       Read integration {name} of {kind}/{id}
		GET    /projects/{id}/services/{name}                    integrations.show       Read integration {name} of projects/{id}
		POST   /projects/{id}/remote_mirrors                     remoteMirrors.create    Add a push mirror to project {id}
		POST   /markdown                                         markdown.render         reads`)},

	"openai": {root: []string{"v1"}, routes: routes(`
		POST   /responses               responses.create            Create response
		POST   /responses/input_tokens  responses.inputTokens.count reads
		POST   /chat/completions        chat.completions.create     Create chat completion
		POST   /embeddings              embeddings.create           Create embeddings
		POST   /batches                 batches.create              Create batch
		POST   /fine_tuning/jobs        fineTuning.jobs.create      Create fine-tuning job
		POST   /files                   files.create                Upload file
		DELETE /files/{id}              files.delete                Delete file {id}
		DELETE /models/{id...}          models.delete               Delete model {id}`)},

	"anthropic": {root: []string{"v1"}, routes: routes(`
		POST   /messages               messages.create          Create message
		POST   /messages/count_tokens  messages.countTokens     reads
		POST   /messages/batches       messages.batches.create  Create message batch
		DELETE /messages/batches/{id}  messages.batches.delete  Delete message batch {id}
		GET    /environments/{id}/work/poll environments.work.poll Take work and its credential from environment {id}
		POST   /files                  files.upload             Upload file
		DELETE /files/{id}             files.delete             Delete file {id}`)},
}
