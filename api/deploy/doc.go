// Package deploy defines the settings of `drover deploy` and of the UI's forms. Package jobfile applies them. The two
// are separate so that the API's client does not depend on HCL.
package deploy
