package conclave

import (
	"regexp"
	"strings"
	"unicode"
)

const placeholder = "[not shown: looks like a credential or file contents]"

var (
	pemOrToken = regexp.MustCompile(
		`-----BEGIN [\w\s+/=\\:,-]+|\b(?:eyJ|cj1\.|hv[sb]\.|gh[ps]_|github_pat_|glpat-)[\w-]{12}[\w.-]*`)
	// fileContents matches several lines, JSON, a hexadecimal key, or a URL with a password.
	fileContents = regexp.MustCompile(`\n|^\{.*":|^[0-9a-fA-F]{64}$|://[^/:]*:[^/]*@`)
	base64Run    = regexp.MustCompile(`[A-Za-z0-9+/_-]{40,}`)
)

// isConfidential reports whether a setting looks like a credential or the contents of a file, which no error may quote.
func isConfidential(value string) bool {
	for _, run := range base64Run.FindAllString(value, -1) {
		if isRandom(run) {
			return true
		}
	}
	return pemOrToken.MatchString(value) || fileContents.MatchString(strings.TrimSpace(value))
}

// redactSetting returns a setting as an error may quote it.
func redactSetting(value string) string {
	if isConfidential(value) {
		return placeholder
	}
	return value
}

// redactMessage removes PEM blocks and tokens from a node's message, which may quote the request.
func redactMessage(text string) string {
	return pemOrToken.ReplaceAllString(text, placeholder)
}

// isRandom tells random base64 from names: two in five of its characters are capitals, and the case changes as often.
func isRandom(run string) bool {
	var capitals, changes int
	var previous rune
	for _, r := range run {
		if !unicode.IsLetter(r) {
			continue
		}
		if unicode.IsUpper(r) {
			capitals++
		}
		if previous != 0 && unicode.IsUpper(r) != unicode.IsUpper(previous) {
			changes++
		}
		previous = r
	}
	return capitals*5 >= len(run) && changes*5 >= len(run)
}
