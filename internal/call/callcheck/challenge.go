package callcheck

// IgnoredChallenge is the recorded error of a callback endpoint that accepted its challenge like any other event.
const IgnoredChallenge = "the receiver answered 2xx, but did not return the challenge. " +
	"It must answer the event endpoint.verification with the event's data.challenge as the body"
