package render

import slackgo "github.com/slack-go/slack"

// LoginOffer renders the one-time link that logs a user in to the console. address must be trusted: it is not escaped.
// local means that the address works only on the machine that runs Countersign.
func LoginOffer(address string, local bool) Message {
	const text = "Log in to the Countersign console."
	terms := "The link works once and expires in five minutes. Do not share it: anyone who opens it can act as you."
	if local {
		terms += " It works only on the machine that runs Countersign. To use it elsewhere, ask an operator to set server.public_url."
	}
	return Message{Text: text, Blocks: []slackgo.Block{
		section("said", text+"\n*<"+address+"|Open the console>*"),
		contextLine("terms", terms),
	}}
}
