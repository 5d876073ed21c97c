package simulation_test

import (
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The secrets. No encoding of text changes them.
const (
	credential      = "CREDENTIALmarker0123456789"
	callerKeys      = "csk_KEYmarker"
	pin             = "PINmarker"
	password        = "PASSWORDmarker"
	quotedPassword  = "QUOTEDmarker" // the justification has it too
	sensitiveBody   = "BODYmarker"
	sensitiveResult = "RESULTmarker"
	privateTitle    = "TITLEmarker"
	echoedSecret    = "ECHOmarker" // in a response that repeats a hidden value
	queryToken      = "QUERYmarker"
	basePath        = "BASEmarker"
	callbackToken   = "HOOKmarker"
	runnersToken    = "RUNNERmarker"
)

type place string

const (
	atUpstream      place = "the upstream"
	atClients       place = "the responses to clients"
	inMessages      place = "cards, direct messages and Home tabs"
	inOtherChannels place = "the channels for alerts and announcements"
	inDialogs       place = "dialogs"
	inAPI           place = "the API and the console, for people"
	inLists         place = "the lists of tickets"
	inCallbacks     place = "callbacks"
	inDefaultHook   place = "default callbacks"
	atReceiver      place = "the address of a callback"
	inEvents        place = "events, audit views and bundles"
	inSpreadsheet   place = "the spreadsheet"
	inLogs          place = "the logs"
)

// allowedPlaces says where each secret may be. The search must find it in the first of them, or it proves nothing.
var allowedPlaces = map[string][]place{
	credential:      {atUpstream},
	callerKeys:      nil,
	pin:             {atUpstream},
	password:        {atUpstream},
	quotedPassword:  {atUpstream, inDialogs, inAPI, inLists, inEvents, inSpreadsheet},
	sensitiveBody:   {atUpstream, inDialogs, inAPI},
	sensitiveResult: {atClients, inAPI},
	privateTitle:    {atUpstream, atClients, inMessages, inDialogs, inAPI, inLists, inSpreadsheet},
	echoedSecret:    {atClients, inCallbacks},
	queryToken:      {atUpstream, atClients, inCallbacks},
	basePath:        {atUpstream},
	callbackToken:   {atReceiver, atClients},
	runnersToken:    {atUpstream},
}

// sinceThisRelease has the secrets that the last release records. A run that starts with that release leaves them out.
var sinceThisRelease = []string{password, echoedSecret, queryToken, basePath, callbackToken, runnersToken}

// leak is a secret in a place.
type leak struct {
	secret string
	place  place
}

// search looks for the secrets in everything that the gate sends. It is safe for concurrent use.
type search struct {
	mu sync.Mutex
	// found has an excerpt for each secret in each place.
	found map[leak]string
}

func newSearch() *search { return &search{found: map[leak]string{}} }

// read searches a text. source says where in the place it is from.
func (s *search) read(in place, source, text string) {
	for secret := range allowedPlaces {
		if at := strings.Index(text, secret); at >= 0 {
			s.mu.Lock()
			s.found[leak{secret, in}] = source + ": " + text[max(at-1000, 0):min(at+500, len(text))]
			s.mu.Unlock()
		}
	}
}

// secret returns a text with one of [sinceThisRelease], or "" in a run that leaves those out.
func (s *simulation) secret(text string) string {
	if s.upgrades {
		return ""
	}
	return text
}

// forgetMessages drops what Slack has got so far. The last release still posts sensitive bodies and private titles.
func (s *search) forgetMessages() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.found, func(l leak, _ string) bool { return l.place == inMessages || l.place == inOtherChannels })
}

// checkSecrets checks that each secret stayed in its allowed places.
func (o *oracle) checkSecrets() {
	for _, p := range o.gate.processes {
		log, err := os.ReadFile(p.Log.Name())
		require.NoError(o.t, err)
		o.secrets.read(inLogs, p.Name, string(log))
	}
	o.secrets.mu.Lock()
	defer o.secrets.mu.Unlock()
	for l, excerpt := range o.secrets.found {
		if !slices.Contains(allowedPlaces[l.secret], l.place) {
			o.t.Errorf("seed %d: %s is in %s: %s", o.seed, l.secret, l.place, excerpt)
		}
	}
	for secret, places := range allowedPlaces {
		leftOut := o.upgrades && slices.Contains(sinceThisRelease, secret)
		if len(places) > 0 && !leftOut {
			assert.NotEmpty(o.t, o.secrets.found[leak{secret, places[0]}], "the search has not found %s in %s", secret, places[0])
		}
	}
}
