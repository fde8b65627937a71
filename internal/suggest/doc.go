// Package suggest builds the commands that Drover suggests. Operators paste them into a shell, often as root, while
// the names in them are chosen by other users.
package suggest
