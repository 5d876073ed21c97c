package callcheck

import (
	"net/http"
	"slices"
	"strings"
)

// noiseHeaders describe the client, or the way that its request took. An entry has a wildcard only if no API takes a
// parameter under it: Fastly-Soft-Purge, Cf-Aig-Skip-Cache and Paypal-Request-Id are not noise.
var noiseHeaders = strings.Fields(strings.Join([]string{
	// Browsers and caches.
	`accept-charset available-dictionary cache-control date device-memory dictionary-id dnt downlink dpr from origin pragma priority
	purpose referer rtt save-data upgrade-insecure-requests viewport-width access-control-request-* x-browser-* x-client-data
	x-requested-with`,
	// HTTP libraries, tools and generated SDKs.
	`*-user-agent *-useragent amz-sdk-* npm-auth-type npm-command npm-in-ci npm-scope npm-session pacote-* postman-token
	request-start-time sdkversion x-client-info x-client-name x-client-version x-elastic-client-meta x-fern-* x-goog-api-client
	x-ms-return-client-request-id x-sdk-language x-sdk-name x-sdk-version x-stainless-* x-vault-request apollographql-client-*
	x-amz-content-sha256 x-amz-date`,
	// Request ids.
	`correlation-id request-id x-client-request-id x-client-trace-id x-correlation-id x-correlationid
	x-ms-client-request-id x-ms-correlation-request-id x-request-id x-unique-id`,
	// Tracers.
	`b3 baggage baggage-* correlation-context elastic-apm-traceparent grpc-trace-bin jaeger-* newrelic ot-baggage-* ot-tracer-*
	request-context sentry-trace singularityheader sw8 sw8-* traceparent tracestate uber-trace-id uberctx-* x-amzn-trace-id x-b3-*
	x-cloud-trace-context x-datadog-* x-dtc x-dynatrace x-dynatrace-* x-honeycomb-trace x-instana-l x-instana-s x-instana-t x-newrelic-* x-ot-span-context
	x-span-id x-trace x-trace-id`,
	// Reverse proxies and ingress controllers.
	`client-cert client-cert-chain ssl-client-* x-client-port x-client-verify x-consumer-custom-id x-consumer-username x-kong-request-id
	x-nginx-proxy x-original-forwarded-* x-original-proto x-queue-start x-real-port x-replaced-path x-request-start x-ssl x-ssl-*
	x-url-scheme x-varnish`,
	// Meshes. All of X-Envoy-* is forbidden anyway.
	`l5d-* x-istio-*`,
	// The load balancers of AWS, Google Cloud and Azure.
	`x-amzn-apigateway-api-id x-amzn-lattice-* x-amzn-mtls-* x-amzn-source-vpc x-amzn-tls-* x-amzn-vpc-id x-amzn-vpce-* x-amzn-waf-*
	x-appengine-* x-client-cert-* x-client-geo-* x-google-apps-metadata x-google-gfe-* x-google-real-ip x-serverless-authorization
	disguised-host was-default-hostname x-appgw-trace-id x-appservice-proto x-arr-* x-azure-* x-fd-* x-site-deployment-id x-waws-*`,
	// Other hosting platforms.
	`connect-time total-route-time do-connecting-ip fly-client-ip fly-forwarded-* fly-region fly-request-id fly-traceparent fly-tracestate render-proxy-ttl rndr-id
	x-nf-* x-railway-* x-vercel-deployment-url x-vercel-forwarded-for x-vercel-id x-vercel-ip-* x-vercel-ja4-digest x-vercel-proxied-for`,
	// Cloudflare, CloudFront, Fastly, Akamai and Imperva.
	`cdn-loop surrogate-capability
	cf-bot-score cf-cert-* cf-cloudflared-* cf-connecting-* cf-device-type cf-ew-via cf-ip* cf-ja3-hash cf-ja4 cf-metro-code cf-postal-code
	cf-pseudo-ipv4 cf-ray cf-region cf-region-code cf-request-id cf-timezone cf-verified-bot cf-visitor cf-warp-tag-id cf-worker
	cloudfront-* x-amz-cf-*
	fastly-client fastly-ff fastly-orig-* fastly-ssl fastly-temp-xff x-timer
	akamai-* x-akamai-config-log-detail x-akamai-device-characteristics x-akamai-edgescape x-akamai-request-id x-akamai-staging incap-*`,
	// Identity proxies.
	`cf-access-* ngrok-auth-* ngrok-skip-browser-warning tailscale-* teleport-jwt-assertion x-amzn-ava-user-context x-amzn-oidc-* x-authentik-* x-goog-authenticated-user-*
	x-goog-iap-* x-ms-client-principal x-ms-client-principal-* x-ms-proxy x-ms-token-* x-pomerium-*`,
}, " "))

// noiseCookies are set by load balancers and CDNs. A client with a cookie jar sends them back.
var noiseCookies = strings.Fields(`awsalb* awselb* gclb gcilb arraffinity* applicationgatewayaffinity* aslbsa* ingresscookie route serverid srv ts01*
	bigipserver* __cf* _cfuvid cf_clearance ak_bmsc bm_sv bm_sz _abck incap_ses_* visid_incap_* nlbi_*`)

// IngressCookies reports whether a request has cookies, and an ingress has set them all.
func IngressCookies(cookies []*http.Cookie) bool {
	return len(cookies) > 0 && !slices.ContainsFunc(cookies, func(c *http.Cookie) bool {
		name := strings.ToLower(c.Name)
		return !slices.ContainsFunc(noiseCookies, func(noise string) bool {
			prefix, isPrefix := strings.CutSuffix(noise, "*")
			return name == noise || (isPrefix && strings.HasPrefix(name, prefix))
		})
	})
}

// Noise reports whether a request means the same to any API without this header.
func Noise(name string) bool {
	name = Normalize(name)
	return slices.Contains(noiseHeaders, name) || MatchesWildcard(noiseHeaders, name)
}
