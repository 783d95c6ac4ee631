package conclave

import (
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

const pemBegin = "-----BEGIN "

type pemBlock struct {
	label, body string
}

// readPEM reads a file by the command line's rules, and returns the selected blocks in canonical form. encoding/pem
// would silently skip a block that is indented, follows a byte-order mark, or is incomplete.
func readPEM(variable, path string, selectBlocks func([]pemBlock) []pemBlock) ([]byte, error) {
	file, err := readFile(variable, path)
	if err != nil {
		return nil, err
	}
	blocks, err := scanPEM(strings.ReplaceAll(toASCII(file), "\r", "\n"))
	if err != nil {
		return nil, fmt.Errorf("cannot read %s (%s): %w", variable, path, err)
	}
	var canonical []byte
	for _, block := range selectBlocks(blocks) {
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(block.body), ""))
		if err == nil {
			_, err = asn1.Unmarshal(der, new(asn1.RawValue))
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read %s (%s): a block is incomplete or is not valid base64", variable, path)
		}
		canonical = append(canonical, pem.EncodeToMemory(&pem.Block{Type: block.label, Bytes: der})...)
	}
	return canonical, nil
}

func allCertificates(blocks []pemBlock) (certificates []pemBlock) {
	for _, block := range blocks {
		if block.label == "CERTIFICATE" {
			certificates = append(certificates, block)
		}
	}
	return certificates
}

func firstUnencryptedKey(blocks []pemBlock) []pemBlock {
	for _, block := range blocks {
		isKey := block.label == "PRIVATE KEY" || block.label == "RSA PRIVATE KEY" || block.label == "EC PRIVATE KEY"
		if isKey && !strings.Contains(block.body, ",ENCRYPTED") {
			return []pemBlock{block}
		}
	}
	return nil
}

func scanPEM(text string) (blocks []pemBlock, err error) {
	for text != "" {
		line, rest, _ := strings.Cut(text, "\n")
		begin := strings.Index(line, pemBegin)
		if begin < 0 || isComment(line) {
			text = rest
			continue
		}
		label, rest, _ := strings.Cut(text[begin+len(pemBegin):], "-----")
		body, rest, hasEnd := strings.Cut(rest, "-----END "+label+"-----")
		if !hasEnd || strings.Contains(label, "\n") || strings.Contains(body, pemBegin) {
			return nil, errors.New("a BEGIN line has no matching END line")
		}
		if strings.Contains(body, `\n`) || (label != "CERTIFICATE" && !strings.Contains(body, "\n")) {
			return nil, errors.New(`a block's line breaks are missing, or are written as a literal \n`)
		}
		blocks = append(blocks, pemBlock{label, body})
		text = rest
	}
	return blocks, nil
}

func isComment(line string) bool {
	line = strings.TrimSpace(line)
	return strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") || strings.HasPrefix(line, "//")
}

// toASCII drops byte-order marks and the padding of UTF-16 from text that is known to be ASCII.
func toASCII(file []byte) string {
	var text strings.Builder
	for _, b := range file {
		if 0 < b && b < 0x80 {
			text.WriteByte(b)
		}
	}
	return text.String()
}
