package console

import (
	"net/http"
	"strings"

	"countersign/audit"
)

// receiptPage is the form that verifies a pasted receipt.
type receiptPage struct {
	// Text and Key are the form's values. Key defaults to the audit log's public key.
	Text, Key string
	Receipt   *audit.Receipt
	Mistake   string
}

// receipt verifies a receipt with the key in the form. A visitor who does not trust this service should get the key
// elsewhere, and verify offline.
func (v *visit) receipt() error {
	page := receiptPage{Key: v.c.LogKey}
	if v.r.Method == http.MethodPost {
		page.Text, page.Key = strings.TrimSpace(v.r.PostFormValue("receipt")), strings.TrimSpace(v.r.PostFormValue("key"))
		page.check()
	}
	return v.render(http.StatusOK, "receipt", page)
}

func (p *receiptPage) check() {
	key, err := audit.ParsePublicKey(p.Key)
	if err != nil {
		p.Mistake = "The key is not valid. Use the public key that countersign keys audit prints, such as countersign+1a2b3c4d+A…."
		return
	}
	r, err := audit.VerifyReceipt([]byte(p.Text), key)
	if err != nil {
		p.Mistake = "Do not rely on this receipt: " + err.Error() + "."
		return
	}
	p.Receipt = &r
}
