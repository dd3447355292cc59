#include "CAge.h"

#include <openssl/err.h>
#include <openssl/evp.h>

// libcrypto keeps errors for each thread, where they would confuse its next caller.
static int finish(int ok) {
    if (!ok) ERR_clear_error();
    return ok;
}

int cage_x25519(const uint8_t *secret, const uint8_t *point, uint8_t *result) {
    EVP_PKEY *own = EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, NULL, secret, 32);
    EVP_PKEY *other = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, point, 32);
    EVP_PKEY_CTX *context = own && other ? EVP_PKEY_CTX_new(own, NULL) : NULL;
    size_t count = 32;
    int ok = context && EVP_PKEY_derive_init(context) == 1 && EVP_PKEY_derive_set_peer(context, other) == 1 &&
             EVP_PKEY_derive(context, result, &count) == 1 && count == 32;
    EVP_PKEY_CTX_free(context);
    EVP_PKEY_free(other);
    EVP_PKEY_free(own);
    return finish(ok);
}

static EVP_CIPHER_CTX *start(int seals, const uint8_t *key) {
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    if (context && EVP_CipherInit_ex(context, EVP_chacha20_poly1305(), NULL, key, NULL, seals) == 1) return context;
    EVP_CIPHER_CTX_free(context);
    return NULL;
}

// One piece of `count` plain bytes. Its tag follows the sealed bytes.
static int piece(EVP_CIPHER_CTX *context, int seals, const uint8_t *nonce, const uint8_t *from, size_t count, uint8_t *to) {
    int written = 0;
    uint8_t rest[CAGE_TAG_BYTES];
    if (EVP_CipherInit_ex(context, NULL, NULL, NULL, nonce, seals) != 1) return 0;
    if (count > 0 && EVP_CipherUpdate(context, to, &written, from, (int)count) != 1) return 0;
    if (!seals && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, CAGE_TAG_BYTES, (void *)(from + count)) != 1) return 0;
    if (EVP_CipherFinal_ex(context, rest, &written) != 1) return 0;
    return !seals || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, CAGE_TAG_BYTES, to + count) == 1;
}

int cage_wrap(int seals, const uint8_t *key, const uint8_t *from, uint8_t *to) {
    const uint8_t nonce[12] = {0};
    EVP_CIPHER_CTX *context = start(seals, key);
    int ok = context && piece(context, seals, nonce, from, 16, to);
    EVP_CIPHER_CTX_free(context);
    return finish(ok);
}

int cage_stream(int seals, const uint8_t *key, const void *from, size_t plain_count, void *to) {
    EVP_CIPHER_CTX *context = start(seals, key);
    int ok = context != NULL;
    size_t plain = 0, sealed = 0;
    for (uint64_t number = 0; ok && (number == 0 || plain < plain_count); number++) {
        size_t count = plain_count - plain < CAGE_PIECE_BYTES ? plain_count - plain : CAGE_PIECE_BYTES;
        // The nonce is the number of the piece in 11 bytes, and then 1 for the last piece.
        uint8_t nonce[12] = {0};
        for (int byte = 0; byte < 8; byte++) nonce[10 - byte] = (uint8_t)(number >> (8 * byte));
        nonce[11] = plain + count == plain_count;
        ok = piece(context, seals, nonce, (const uint8_t *)from + (seals ? plain : sealed), count,
                   (uint8_t *)to + (seals ? sealed : plain));
        plain += count;
        sealed += count + CAGE_TAG_BYTES;
    }
    EVP_CIPHER_CTX_free(context);
    return finish(ok);
}

int cage_md5(const void *bytes, size_t count, uint8_t *digest) {
    return finish(EVP_Digest(bytes, count, digest, NULL, EVP_md5(), NULL) == 1);
}
