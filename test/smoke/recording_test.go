package smoke_test

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/gif"
	"image/png"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

const (
	recordingWidth = 900
	recordingLimit = 1_500_000 // bytes
	recordedCall   = `countersign submit billing POST /refunds --why 'charged twice' --wait \
    -d '{"charge": "ch_42", "amount": 4900}'`
	dialog = `//dialog[@id="confirm"]`
)

// addPointer draws a mouse pointer, because a screenshot has none. It is a popover, so that it can lie above a dialog.
const addPointer = `document.body.insertAdjacentHTML("beforeend", '<div id="pointer" popover="manual">' +
	'<svg width="50" height="50" viewBox="-16 -16 50 50"><circle r="15" fill="#f5a623" opacity="0"/>' +
	'<path d="M0 0v21l5-5 4 9 4-2-4-8h7z" fill="black" stroke="white" stroke-width="1.5"/></svg></div>');
	document.getElementById("pointer").style.cssText =
		"inset: auto; left: 640px; top: 250px; margin: -16px; padding: 0; border: 0; background: none; pointer-events: none";
	document.getElementById("pointer").showPopover()`

// TestRecording records the README's picture to the file in RECORDING: the card of a call, the approval and the result.
// The upper half shows the real output of the command, and the lower half is the emulator's page.
func TestRecording(t *testing.T) {
	out := os.Getenv("RECORDING")
	if out == "" {
		t.Skip("make recording runs this")
	}
	t.Setenv("SCREENSHOTS", t.TempDir())
	dir, binary := build(t)
	d := startDev(t, binary, dir, freePorts(t))
	r := recorder{
		terminal: browsertest.Open(t, "about:blank", browsertest.Size{Width: recordingWidth, Height: 196}),
		slack:    browsertest.Open(t, string(d.Slack)+"/#U02BO/C01BILLING", browsertest.Size{Width: recordingWidth, Height: 430}),
	}
	r.slack.Await("body", "billing-approvals")

	output, err := os.Create(filepath.Join(dir, "terminal")) //nolint:gosec // a temporary directory
	require.NoError(t, err)
	t.Cleanup(func() { _ = output.Close() })
	screen := func() string {
		text, err := os.ReadFile(output.Name())
		require.NoError(t, err)
		return recordedCall + "\n" + string(text)
	}
	call := exec.CommandContext(t.Context(), "sh", "-c", recordedCall)
	call.Env = []string{"PATH=" + dir, "COUNTERSIGN_URL=" + d.API, "COUNTERSIGN_KEY=" + d.APIKey}
	call.Stdout, call.Stderr = output, output
	require.NoError(t, call.Start())

	r.slack.Await("body", "Approval needed")
	r.slack.Run(addPointer)
	r.frame(t, screen(), 300) // a preview of the file shows this frame
	r.click(t, screen(), "")
	r.slack.Await(dialog, "Approve this")
	r.movePointer(dialog, 0)
	r.frame(t, screen(), 200)
	r.click(t, screen(), dialog)
	require.NoError(t, call.Wait())
	r.slack.Await("body", "Succeeded")
	r.frame(t, screen(), 600)
	d.interrupt(t)

	recording := r.encode(t)
	require.Less(t, len(recording), recordingLimit)
	require.NoError(t, os.WriteFile(out, recording, 0o644)) //nolint:gosec // it is published
}

// recorder collects the frames of an animated GIF.
type recorder struct {
	terminal, slack *browsertest.Tab
	frames          []*image.RGBA
	delays          []int // in hundredths of a second
}

// frame shows a text in the terminal, and adds a picture of both tabs.
func (r *recorder) frame(t *testing.T, text string, delay int) {
	t.Helper()
	r.terminal.Run(fmt.Sprintf(`document.body.style.cssText =
		"margin: 12px 16px; background: #14161c; color: #e8e8e8; font: 13px/18px monospace; white-space: pre-wrap; overflow: hidden";
		document.body.textContent = %q`, "$ "+strings.TrimSpace(text)))
	top, bottom := screenshot(t, r.terminal), screenshot(t, r.slack)
	frame := image.NewRGBA(image.Rect(0, 0, recordingWidth, top.Bounds().Dy()+bottom.Bounds().Dy()))
	draw.Draw(frame, top.Bounds(), top, image.Point{}, draw.Src)
	draw.Draw(frame, bottom.Bounds().Add(image.Pt(0, top.Bounds().Dy())), bottom, image.Point{}, draw.Src)
	r.frames, r.delays = append(r.frames, frame), append(r.delays, delay)
}

// click moves the pointer to the button Approve below an element given as XPath, and presses it.
func (r *recorder) click(t *testing.T, text, within string) {
	t.Helper()
	for remaining := 6; remaining > 0; remaining-- {
		r.movePointer(within, 1/float64(remaining))
		r.frame(t, text, 8)
	}
	r.slack.Run(`document.querySelector("#pointer circle").setAttribute("opacity", "0.7")`)
	r.frame(t, text, 50)
	r.slack.Run(`document.querySelector("#pointer circle").setAttribute("opacity", "0")`)
	r.slack.Press(within, "Approve")
}

// movePointer raises the pointer above any dialog, and moves it a fraction of the way to the button Approve.
func (r *recorder) movePointer(within string, fraction float64) {
	r.slack.Run(fmt.Sprintf(`{
		const pointer = document.getElementById("pointer"), fraction = %f;
		const button = document.evaluate(%q, document).iterateNext().getBoundingClientRect();
		const toward = (from, to) => parseFloat(from) + (to - parseFloat(from)) * fraction + "px";
		pointer.style.left = toward(pointer.style.left, button.right - 10);
		pointer.style.top = toward(pointer.style.top, button.bottom - 10);
		pointer.hidePopover();
		pointer.showPopover();
	}`, fraction, within+`//button[normalize-space(.)="Approve"]`))
}

func screenshot(t *testing.T, tab *browsertest.Tab) image.Image {
	t.Helper()
	tab.Screenshot("frame")
	data, err := os.ReadFile(filepath.Join(os.Getenv("SCREENSHOTS"), "frame.png"))
	require.NoError(t, err)
	picture, err := png.Decode(bytes.NewReader(data))
	require.NoError(t, err)
	return picture
}

func (r *recorder) encode(t *testing.T) []byte {
	t.Helper()
	animation := gif.GIF{Delay: r.delays}
	for _, frame := range r.frames {
		paletted := image.NewPaletted(frame.Bounds(), commonestColors(frame))
		draw.Draw(paletted, frame.Bounds(), frame, image.Point{}, draw.Src)
		animation.Image = append(animation.Image, paletted)
	}
	var out bytes.Buffer
	require.NoError(t, gif.EncodeAll(&out, &animation))
	return out.Bytes()
}

// commonestColors returns a palette for a frame. Similar colors count as one, so that a gradient does not fill it.
func commonestColors(frame *image.RGBA) (palette color.Palette) {
	counts := map[uint32]int{}
	samples := map[uint32]color.RGBA{}
	for pixel := range slices.Chunk(frame.Pix, 4) {
		similar := uint32(pixel[0]>>3)<<16 | uint32(pixel[1]>>3)<<8 | uint32(pixel[2]>>3)
		if counts[similar] == 0 {
			samples[similar] = color.RGBA{pixel[0], pixel[1], pixel[2], 255}
		}
		counts[similar]++
	}
	commonest := slices.SortedFunc(maps.Keys(counts), func(a, b uint32) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) })
	for _, similar := range commonest[:min(256, len(commonest))] {
		palette = append(palette, samples[similar])
	}
	return palette
}
