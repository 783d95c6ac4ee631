/* A PKCS#11 shim around another module. It simulates the hardware token quirk that QUIRK selects. */

#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

typedef unsigned long word;

struct functions { unsigned char version[2]; void *at[68]; };
struct mechanism { word type; void *parameter; word parameter_bytes; };
struct gcm { unsigned char *iv; word iv_bytes, iv_bits; unsigned char *aad; word aad_bytes, tag_bits; };
struct token { char label[32], maker[32], model[16], number[16]; word flags; };

enum { GET_TOKEN_INFO = 6, ENCRYPT_INIT = 29, ENCRYPT = 30, DECRYPT = 34 };
enum { DEVICE_ERROR = 0x30, AEAD_DECRYPT_FAILED = 0x42, MECHANISM_PARAM_INVALID = 0x71, FINAL_TRY = 0x20000 };

static struct functions real, ours;
static unsigned char drawn[16];

static int has(const char *quirk) { return strcmp(getenv("QUIRK"), quirk) == 0; }

static word get_token_info(word slot, struct token *token) {
    word result = ((word (*)(word, struct token *))real.at[GET_TOKEN_INFO])(slot, token);
    if (result != 0) return result;
    if (has("silent slot") && strncmp(token->label, "conclave", 8) != 0) return DEVICE_ERROR;
    if (has("final try")) token->flags |= FINAL_TRY;
    return 0;
}

static word encrypt_init(word session, struct mechanism *mechanism, word key) {
    word (*next)(word, struct mechanism *, word) = real.at[ENCRYPT_INIT];
    struct gcm *given = mechanism->parameter;
    if (has("wants zeros")) {
        for (word at = 0; at < given->iv_bytes; at++)
            if (given->iv[at] != 0) return MECHANISM_PARAM_INVALID;
        if (getrandom(given->iv, given->iv_bytes, 0) < 0) return DEVICE_ERROR;
    }
    if (has("appends")) {
        struct gcm own = *given;
        struct mechanism with_own = *mechanism;
        if (getrandom(drawn, sizeof drawn, 0) < 0) return DEVICE_ERROR;
        own.iv = drawn, own.iv_bytes = sizeof drawn, own.iv_bits = 8 * sizeof drawn;
        with_own.parameter = &own;
        return next(session, &with_own, key);
    }
    return next(session, mechanism, key);
}

static word encrypt(word session, unsigned char *data, word bytes, unsigned char *out, word *out_bytes) {
    word result = ((word (*)(word, unsigned char *, word, unsigned char *, word *))real.at[ENCRYPT])(
        session, data, bytes, out, out_bytes);
    if (result == 0 && has("appends")) {
        if (out) memcpy(out + *out_bytes, drawn, sizeof drawn);
        *out_bytes += sizeof drawn;
    }
    return result;
}

static word decrypt(word session, unsigned char *data, word bytes, unsigned char *out, word *out_bytes) {
    word result = ((word (*)(word, unsigned char *, word, unsigned char *, word *))real.at[DECRYPT])(
        session, data, bytes, out, out_bytes);
    return result != 0 && has("new codes") ? AEAD_DECRYPT_FAILED : result;
}

word C_GetFunctionList(struct functions **list) {
    void *module = dlopen(getenv("MODULE"), RTLD_NOW);
    word (*get)(struct functions **) = module ? (word (*)(struct functions **))dlsym(module, "C_GetFunctionList") : NULL;
    struct functions *found;
    if (!get || get(&found) != 0) return DEVICE_ERROR;
    real = ours = *found;
    ours.at[GET_TOKEN_INFO] = get_token_info;
    ours.at[ENCRYPT_INIT] = encrypt_init;
    ours.at[ENCRYPT] = encrypt;
    ours.at[DECRYPT] = decrypt;
    *list = &ours;
    return 0;
}
