package conclave

import (
	_ "embed"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"unicode/utf16"
)

//go:embed testdata/input_samples.json
var samplesFile []byte

type inputSamples struct {
	PEM  []pemSample
	JSON []struct{ Name, Text, Password string }
}

type pemSample struct {
	Name, Text, Newline, Encoding string
	Accepted                      bool
}

func readSamples(t *testing.T) (samples inputSamples) {
	check(t, json.Unmarshal(samplesFile, &samples))
	return samples
}

func (s pemSample) render(original []byte) []byte {
	block, _ := pem.Decode(original)
	body := strings.TrimSpace(strings.Split(string(original), "-----")[2])
	text := strings.NewReplacer("{label}", block.Type, "{body}", body).Replace(s.Text)
	if s.Newline != "" {
		text = strings.ReplaceAll(text, "\n", s.Newline)
	}
	return encodeText(text, s.Encoding)
}

func encodeText(text, encoding string) (encoded []byte) {
	order := map[string]binary.AppendByteOrder{"utf-16-le": binary.LittleEndian, "utf-16-be": binary.BigEndian}[encoding]
	if order == nil {
		return []byte(text)
	}
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = order.AppendUint16(encoded, unit)
	}
	return encoded
}

func TestPEMSamples(t *testing.T) {
	f := newFakeCluster(t)
	for _, variable := range []string{"CONCLAVE_CA", "CONCLAVE_CERT", "CONCLAVE_KEY"} {
		original, err := os.ReadFile(f.env[variable])
		check(t, err)
		for _, sample := range readSamples(t).PEM {
			f.write(variable, sample.render(original))
			client, err := newClient(f.getenv, slowTiming)
			if (err == nil) != sample.Accepted {
				t.Errorf("%s, %s: got %v", variable, sample.Name, err)
			}
			if err == nil {
				_, err = client.Get(background, "db")
				client.Close()
				check(t, err)
			}
		}
		f.write(variable, original)
	}
}

func TestJSONSamples(t *testing.T) {
	for _, sample := range readSamples(t).JSON {
		var login struct{ Password string }
		err := stringSecret(t, sample.Text).JSON(&login)
		if login.Password != sample.Password || (err != nil) != (sample.Password == "") {
			t.Errorf("%s: got %q, %v", sample.Name, login.Password, err)
		}
	}
}

func TestTokenFileMayBeUTF16(t *testing.T) {
	f := newFakeCluster(t)
	f.useWebIdentity()
	const variable = "AWS_WEB_IDENTITY_TOKEN_FILE"
	for _, encoding := range []string{"utf-8", "utf-16-le", "utf-16-be"} {
		f.write(variable, encodeText("\ufeffone\r\n", encoding))
		request, err := webIdentity{tokenFile: f.env[variable]}.request()
		check(t, err)
		equal(t, strings.HasSuffix(string(request), "\x03one"), true)
	}
}
