// Package pages reads the hand-written pages of the manual, for the tests that check their examples.
package pages
