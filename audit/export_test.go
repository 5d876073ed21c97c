package audit

// BreachOf exposes breach to tests.
var BreachOf = breach
