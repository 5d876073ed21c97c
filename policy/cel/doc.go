// Package cel compiles and evaluates the conditions of rules, which are written in CEL.
//
// Evaluation fails closed: input that servers could read in different ways, such as a repeated JSON
// field, is an error when a condition reads it. Every condition has a bounded cost.
package cel
