// What the inspection of models needs of libcrypto and zlib. All input may be hostile.
#include "CHoldfast.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <zlib.h>

int chf_signer_kind(const uint8_t *der, size_t count) {
    const uint8_t *key_end = der, *certificate_end = der;
    EVP_PKEY *key = d2i_PUBKEY(NULL, &key_end, (long)count);
    X509 *certificate = d2i_X509(NULL, &certificate_end, (long)count);
    int kind = CHF_SIGNER_NONE;
    if (key && key_end == der + count && EVP_PKEY_get_base_id(key) == EVP_PKEY_EC) kind = CHF_SIGNER_KEY;
    if (certificate && certificate_end == der + count) kind = CHF_SIGNER_CERTIFICATE;
    EVP_PKEY_free(key);
    X509_free(certificate);
    ERR_clear_error();
    return kind;
}

static EVP_PKEY *key_of(const uint8_t *der, size_t count) {
    const uint8_t *rest = der;
    X509 *certificate = d2i_X509(NULL, &rest, (long)count);
    EVP_PKEY *key = certificate ? X509_get_pubkey(certificate) : d2i_PUBKEY(NULL, &der, (long)count);
    X509_free(certificate);
    return key;
}

static int key_id(EVP_PKEY *key, uint8_t *digest) {
    if (!key) return 0;
    // One key has one ID, however a certificate writes it. Otherwise a withdrawn key could come back.
    if (EVP_PKEY_get_base_id(key) == EVP_PKEY_EC &&
        !(EVP_PKEY_set_utf8_string_param(key, "point-format", "uncompressed") &&
          EVP_PKEY_set_utf8_string_param(key, "encoding", "named_curve")))
        return 0;
    uint8_t *der = NULL;
    int count = i2d_PUBKEY(key, &der);
    if (count > 0) chf_sha256(der, (size_t)count, digest);
    OPENSSL_free(der);
    return count > 0;
}

int chf_signer_key_id(const uint8_t *der, size_t count, uint8_t *digest) {
    EVP_PKEY *key = key_of(der, count);
    int done = key_id(key, digest);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return done;
}

int chf_signer_verify(const uint8_t *der, size_t count, const uint8_t *message, size_t message_count,
                      const uint8_t *signature, size_t signature_count) {
    EVP_PKEY *key = key_of(der, count);
    char curve[32] = "";
    int id = key && EVP_PKEY_get_group_name(key, curve, sizeof curve, NULL) ? OBJ_txt2nid(curve) : NID_undef;
    const EVP_MD *hash = id == NID_X9_62_prime256v1 ? EVP_sha256()
                         : id == NID_secp384r1      ? EVP_sha384()
                         : id == NID_secp521r1      ? EVP_sha512()
                                                    : NULL;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    int holds = hash && context && EVP_DigestVerifyInit(context, NULL, hash, NULL, key) == 1 &&
                EVP_DigestVerify(context, signature, signature_count, message, message_count) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return holds;
}

// A certificate that names its uses must name code signing: a web server of the same authority signs no models.
static int may_sign(X509 *leaf) {
    uint32_t flags = X509_get_extension_flags(leaf);
    if (flags & EXFLAG_XKUSAGE) return (X509_get_extended_key_usage(leaf) & XKU_CODE_SIGN) != 0;
    return (flags & EXFLAG_KUSAGE) && (X509_get_key_usage(leaf) & KU_DIGITAL_SIGNATURE);
}

const char *chf_signer_chain_fault(const uint8_t *authority, size_t authority_count, const uint8_t *chain,
                                   size_t chain_count, int64_t seconds) {
    const char *fault = "a certificate is damaged";
    X509 *anchor = d2i_X509(NULL, &authority, (long)authority_count);
    STACK_OF(X509) *sent = sk_X509_new_null();
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    if (!anchor || !sent || !store || !context || !chain_count) goto end;
    for (const uint8_t *last = chain + chain_count; chain < last;) {
        X509 *next = d2i_X509(NULL, &chain, last - chain);
        if (next && sk_X509_push(sent, next) > 0) continue;
        X509_free(next);
        goto end;
    }
    X509 *leaf = sk_X509_value(sent, 0);
    if (!X509_STORE_add_cert(store, anchor) || !X509_STORE_CTX_init(context, store, leaf, sent)) goto end;
    X509_STORE_CTX_set_flags(context, X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(context, 0, (time_t)seconds);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), 2);
    if (X509_verify_cert(context) != 1) fault = X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
    else fault = may_sign(leaf) ? NULL : "the certificate is not meant for signing code";
end:
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    sk_X509_pop_free(sent, X509_free);
    X509_free(anchor);
    ERR_clear_error();
    return fault;
}

ssize_t chf_inflate(uint8_t *to, uint32_t capacity, const uint8_t *from, uint32_t count, int is_raw) {
    z_stream stream = {.next_in = (Bytef *)from, .avail_in = count, .next_out = to, .avail_out = capacity};
    if (inflateInit2(&stream, is_raw ? -MAX_WBITS : MAX_WBITS + 32) != Z_OK) return -1;
    int status;
    // Readers of gzip go on with the next member, and pass zeros before it.
    while ((status = inflate(&stream, Z_SYNC_FLUSH)) == Z_STREAM_END && !is_raw) {
        while (stream.avail_in && !*stream.next_in) stream.next_in++, stream.avail_in--;
        if (!stream.avail_in || inflateReset(&stream) != Z_OK) break;
    }
    inflateEnd(&stream);
    if (status == Z_MEM_ERROR) return -1;
    // Python's gzip accepts headers that zlib refuses, and reads on. So nobody knows what is inside.
    if (status == Z_DATA_ERROR && !is_raw && count > 2 && from[0] == 0x1F && from[2] == Z_DEFLATED) return -1;
    // PyTorch's reader of zip files accepts blocks that zlib refuses.
    if (status == Z_DATA_ERROR && is_raw) return -1;
    return status == Z_DATA_ERROR && stream.avail_out == capacity ? CHF_NOT_DEFLATED : (ssize_t)(capacity - stream.avail_out);
}
