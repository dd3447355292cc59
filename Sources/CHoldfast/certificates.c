// Keys use the low-level calls, because EVP's look-up of providers costs more than a signature.
#define OPENSSL_SUPPRESS_DEPRECATED
#include "CHoldfast.h"
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/kdf.h>
#include <openssl/provider.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <time.h>

static EC_KEY *public_key(const uint8_t *point) {
    EC_KEY *key = EC_KEY_new_by_curve_name(NID_X9_62_prime256v1);
    if (key && point[0] == POINT_CONVERSION_UNCOMPRESSED && EC_KEY_oct2key(key, point, 65, NULL)) return key;
    EC_KEY_free(key);
    return NULL;
}

static EC_KEY *private_key(const uint8_t *secret) {
    EC_KEY *key = EC_KEY_new_by_curve_name(NID_X9_62_prime256v1);
    if (!key) return NULL;
    const EC_GROUP *group = EC_KEY_get0_group(key);
    EC_POINT *point = EC_POINT_new(group);
    BIGNUM *number = BN_bin2bn(secret, 32, NULL);
    int ok = point && number && !BN_is_zero(number) && BN_cmp(number, EC_GROUP_get0_order(group)) < 0
        && EC_KEY_set_private_key(key, number)
        && EC_POINT_mul(group, point, EC_KEY_get0_private_key(key), NULL, NULL, NULL)
        && EC_KEY_set_public_key(key, point);
    BN_clear_free(number);
    EC_POINT_free(point);
    if (ok) return key;
    EC_KEY_free(key);
    return NULL;
}

// Takes the key over.
static EVP_PKEY *wrapped(EC_KEY *key) {
    EVP_PKEY *wrapper = EVP_PKEY_new();
    if (key && wrapper && EVP_PKEY_assign_EC_KEY(wrapper, key)) return wrapper;
    EC_KEY_free(key);
    EVP_PKEY_free(wrapper);
    return NULL;
}

int chf_key_point(const uint8_t *secret, uint8_t *point) {
    EC_KEY *key = private_key(secret);
    int ok = key && EC_POINT_point2oct(
        EC_KEY_get0_group(key), EC_KEY_get0_public_key(key), POINT_CONVERSION_UNCOMPRESSED, point, 65, NULL) == 65;
    EC_KEY_free(key);
    return ok;
}

int chf_key_is_point(const uint8_t *point) {
    EC_KEY *key = public_key(point);
    int ok = key != NULL;
    EC_KEY_free(key);
    ERR_clear_error();
    return ok;
}

size_t chf_key_sign(const uint8_t *secret, const uint8_t *digest, uint8_t *signature) {
    EC_KEY *key = private_key(secret);
    unsigned count = 0;
    int ok = key && ECDSA_sign(0, digest, 32, signature, &count, key);
    EC_KEY_free(key);
    return ok ? count : 0;
}

int chf_key_verify(const uint8_t *point, const uint8_t *digest, const uint8_t *signature, size_t count) {
    EC_KEY *key = public_key(point);
    int ok = key && count > 0 && count <= 72 && ECDSA_verify(0, digest, 32, signature, (int)count, key) == 1;
    EC_KEY_free(key);
    ERR_clear_error();
    return ok;
}

int chf_key_derive(const uint8_t *secret, size_t count, const char *purpose, uint8_t *derived) {
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
    size_t length = 32;
    int ok = context && EVP_PKEY_derive_init(context) > 0 && EVP_PKEY_CTX_set_hkdf_md(context, EVP_sha256()) > 0
        && EVP_PKEY_CTX_set1_hkdf_key(context, secret, (int)count) > 0
        && EVP_PKEY_CTX_add1_hkdf_info(context, (const uint8_t *)purpose, (int)strlen(purpose)) > 0
        && EVP_PKEY_derive(context, derived, &length) > 0;
    EVP_PKEY_CTX_free(context);
    return ok;
}

static int extend(X509 *certificate, int kind, const char *value) {
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, kind, value);
    int ok = extension && X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return ok;
}

static int set_name(X509_NAME *name, const char *text) {
    return X509_NAME_add_entry_by_NID(name, NID_commonName, MBSTRING_ASC, (const uint8_t *)text, -1, -1, 0);
}

// Strict clients want key identifiers. Names are unique, so their beginnings will do.
static int identify(X509 *certificate, const char *subject, const char *issuer) {
    ASN1_OCTET_STRING *own = ASN1_OCTET_STRING_new();
    AUTHORITY_KEYID *signer = AUTHORITY_KEYID_new();
    int ok = own && signer && (signer->keyid = ASN1_OCTET_STRING_new())
        && ASN1_OCTET_STRING_set(own, (const uint8_t *)subject, (int)strnlen(subject, 8))
        && ASN1_OCTET_STRING_set(signer->keyid, (const uint8_t *)issuer, (int)strnlen(issuer, 8))
        && X509_add1_ext_i2d(certificate, NID_subject_key_identifier, own, 0, 0) == 1
        && X509_add1_ext_i2d(certificate, NID_authority_key_identifier, signer, 0, 0) == 1;
    ASN1_OCTET_STRING_free(own);
    AUTHORITY_KEYID_free(signer);
    return ok;
}

size_t chf_certificate_make(
    const uint8_t *point, const char *subject, const char *issuer, const char *names, int may_sign, int64_t from,
    int64_t until, const uint8_t *secret, uint8_t *der, size_t capacity) {
    X509 *made = X509_new();
    EVP_PKEY *key = wrapped(public_key(point)), *signer = wrapped(private_key(secret));
    uint64_t serial;
    int ok = made && key && signer && chf_random(&serial, sizeof serial) == 0 && X509_set_version(made, 2)
        && ASN1_INTEGER_set_uint64(X509_get_serialNumber(made), serial | 1)
        && set_name(X509_get_subject_name(made), subject) && set_name(X509_get_issuer_name(made), issuer)
        && ASN1_TIME_set(X509_getm_notBefore(made), from) && ASN1_TIME_set(X509_getm_notAfter(made), until)
        && X509_set_pubkey(made, key) && identify(made, subject, issuer)
        && extend(made, NID_basic_constraints, may_sign ? "critical,CA:TRUE" : "critical,CA:FALSE")
        && extend(made, NID_key_usage, may_sign ? "critical,keyCertSign" : "critical,digitalSignature")
        && (may_sign || extend(made, NID_ext_key_usage, "serverAuth,clientAuth"))
        && extend(made, NID_subject_alt_name, names) && X509_sign(made, signer, EVP_sha256()) > 0;
    int count = ok ? i2d_X509(made, NULL) : 0;
    count = count > 0 && (size_t)count <= capacity ? i2d_X509(made, &der) : 0;
    X509_free(made);
    EVP_PKEY_free(key);
    EVP_PKEY_free(signer);
    ERR_clear_error();
    return count > 0 ? (size_t)count : 0;
}

static int read_time(const ASN1_TIME *time, int64_t *seconds) {
    struct tm parts;
    if (!ASN1_TIME_to_tm(time, &parts)) return 0;
    *seconds = timegm(&parts);
    return 1;
}

static int read_key(const X509 *certificate, chf_certificate *read) {
    ASN1_OBJECT *kind;
    X509_ALGOR *algorithm;
    const uint8_t *point;
    const void *curve;
    int count, type;
    if (!X509_PUBKEY_get0_param(&kind, &point, &count, &algorithm, X509_get_X509_PUBKEY(certificate))) return 0;
    X509_ALGOR_get0(NULL, &type, &curve, algorithm);
    if (OBJ_obj2nid(kind) != NID_X9_62_id_ecPublicKey || type != V_ASN1_OBJECT
        || OBJ_obj2nid(curve) != NID_X9_62_prime256v1 || count != sizeof read->point) return 0;
    memcpy(read->point, point, sizeof read->point);
    return 1;
}

static int read_uri(const X509 *certificate, chf_certificate *read) {
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    const GENERAL_NAME *first = sk_GENERAL_NAME_value(names, 0);
    int count = first && first->type == GEN_URI ? ASN1_STRING_length(first->d.ia5) : 0;
    int ok = count > 0 && (size_t)count < sizeof read->uri;
    if (ok) memcpy(read->uri, ASN1_STRING_get0_data(first->d.ia5), (size_t)count);
    GENERAL_NAMES_free(names);
    return ok;
}

static int read_signature(X509 *certificate, chf_certificate *read) {
    const ASN1_BIT_STRING *signature;
    X509_get0_signature(&signature, NULL, certificate);
    read->signature_count = (size_t)ASN1_STRING_length(signature);
    if (X509_get_signature_nid(certificate) != NID_ecdsa_with_SHA256 || read->signature_count == 0
        || read->signature_count > sizeof read->signature) return 0;
    memcpy(read->signature, ASN1_STRING_get0_data(signature), read->signature_count);
    uint8_t *body = NULL;
    int count = i2d_re_X509_tbs(certificate, &body);
    if (count > 0) chf_sha256(body, (size_t)count, read->digest);
    OPENSSL_free(body);
    return count > 0;
}

// A context without algorithms. In the usual one, OpenSSL 3.0 spends most of the time of a read on finding a decoder
// for the key, and strangers can make a node read certificates.
static OSSL_LIB_CTX *reading;

static void prepare_reading(void) {
    reading = OSSL_LIB_CTX_new();
    if (reading) OSSL_PROVIDER_load(reading, "null");
}

int chf_certificate_read(const uint8_t *der, size_t count, chf_certificate *read) {
    memset(read, 0, sizeof *read);
    const uint8_t *end = der;
    static CRYPTO_ONCE once = CRYPTO_ONCE_STATIC_INIT;
    if (!CRYPTO_THREAD_run_once(&once, prepare_reading)) return 0;
    X509 *found = (X509 *)ASN1_item_d2i_ex(NULL, &end, (long)count, ASN1_ITEM_rptr(X509), reading, NULL);
    int ok = found && end == der + count && read_key(found, read) && read_uri(found, read)
        && X509_NAME_get_text_by_NID(X509_get_subject_name(found), NID_commonName, read->subject, 65) > 0
        && X509_NAME_get_text_by_NID(X509_get_issuer_name(found), NID_commonName, read->issuer, 65) > 0
        && read_time(X509_get0_notBefore(found), &read->from) && read_time(X509_get0_notAfter(found), &read->until)
        && read_signature(found, read);
    X509_free(found);
    ERR_clear_error();
    return ok;
}

void chf_certificate_text(const uint8_t *der, size_t count, uint8_t *text) { EVP_EncodeBlock(text, der, (int)count); }
