// Package retention removes data: it shreds the keys of tickets, deletes old months and expires
// short-lived rows. It also creates the partitions of coming months.
package retention
