// Package register records which accounts stand under which name, and since when. Tickets store only names, and an edit of
// the configuration can give a name to another human. The register says whose act a stored name was.
//
// The register only takes rights away. It has five rules:
//
//  1. A bar follows the accounts, through any chain of edits: [View.Barred].
//  2. An approval counts only while the accounts that its name had then belong to that person: [View.WhyVoid].
//  3. A name starts afresh when its entry keeps none of its member IDs, logins or keys: [View.Had].
//  4. An account that was linked to a listed person, or shared their mailbox, is not enrolled: [View.TiedTo].
//  5. A process that differs from the register about a person does not act for them: [View.Check].
//
// A process reads the register through a [View], which applies the process's own configuration on top of the stored
// [Register]. So a reload takes effect before it is recorded. The package uses no clock and no database.
package register
