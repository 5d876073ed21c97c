// Package riverx holds the code that depends on behaviour which River does not document.
// Its tests check that behaviour against the real River. Run them after every upgrade.
//
// The SQL on River's tables is in db/riversql.
package riverx
