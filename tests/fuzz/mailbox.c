/* mailbox.c: a request that the server reads from the memory it shares with a client.
 *
 * Input: u8 kind, u32 size, then the contents of the mailbox.
 */
#include "fuzz.h"
#include "serve/protocol/frame.h"
#include "serve/transport/mailbox.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 5) return 0;
    vel_mailbox *box = calloc(1, sizeof *box);
    vel_buffer payload = {0};
    uint32_t request = 0, left = (uint32_t)(size - 5);
    uint8_t kind = 0;
    memcpy(box->request, data + 5, left < MAIL_REQUEST_MAX ? left : MAIL_REQUEST_MAX);
    box->request_head =
        (mail_head){.count = 1, .request = 7, .kind = data[0], .size = load_u32(data + 1)};
    if (!mailbox_take(box, &request, &kind, &payload)) {
        CHECK(request == 7 && (kind == FRAME_READ || kind == FRAME_APPLY || kind == FRAME_CALL));
        CHECK(payload.size == box->request_head.size && payload.size <= MAIL_REQUEST_MAX);
        CHECK(!payload.size || !memcmp(payload.data, box->request, payload.size));
    }
    buffer_free(&payload);
    free(box);
    return 0;
}
