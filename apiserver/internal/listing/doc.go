// Package listing filters, sorts and paginates the lists that the API returns.
package listing
