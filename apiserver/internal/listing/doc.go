// Package listing filters, sorts and paginates the lists that the API returns. It also looks up the JSON fields of Go
// types, and suggests corrections for misspelled names.
package listing
